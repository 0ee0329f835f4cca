//! Invariant: every link resolves, and every Rust or Python block of a page appears verbatim in a
//! source file that the tests run. Blocks that show a whole file have a comment above them that
//! names the file. `scripts/newcomer` builds and runs those.

use std::fs;
use std::path::{Path, PathBuf};

/// Recursively collects the files in `folder` whose names end with one of `suffixes`.
fn files(folder: &Path, suffixes: &[&str], found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, suffixes, found);
        } else if suffixes
            .iter()
            .any(|suffix| path.to_string_lossy().ends_with(suffix))
        {
            found.push(path);
        }
    }
}

/// Removes whitespace and trailing commas. A page shows code from inside functions, so its
/// indentation and line breaks differ from the source.
fn normalized(text: &str) -> String {
    let text: String = text.split_whitespace().collect();
    [")", "]", "}"]
        .iter()
        .fold(text, |text, end| text.replace(&format!(",{end}"), end))
}

/// Returns the code blocks of a page with their line numbers, except the files of
/// `scripts/newcomer`.
fn blocks(page: &str) -> Vec<(usize, String)> {
    let mut blocks = Vec::new();
    let (mut previous_line, mut block) = ("", None);
    for (number, line) in page.lines().enumerate() {
        match (&mut block, line.trim()) {
            (None, "```rust" | "```python") if !previous_line.starts_with("<!-- file:") => {
                block = Some((number + 1, String::new()));
            }
            (Some(_), "```") => blocks.extend(block.take()),
            (Some((_, text)), _) => *text += &format!("{line}\n"),
            (None, _) => {}
        }
        previous_line = line;
    }
    blocks
}

#[test]
fn every_block_of_code_is_in_a_source_that_is_run() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut sources = Vec::new();
    for folder in ["tests/manual", "tests/transports", "examples"] {
        files(&root.join(folder), &[".rs", ".py"], &mut sources);
    }
    let sources: Vec<String> = sources
        .iter()
        .map(|path| normalized(&fs::read_to_string(path).unwrap()))
        .collect();
    let mut pages = vec![root.join("README.md")];
    files(&root.join("docs"), &[".md"], &mut pages);
    let mut seen = 0;
    for page in pages {
        for (number, block) in blocks(&fs::read_to_string(&page).unwrap()) {
            let expected = normalized(&block);
            let is_found = sources.iter().any(|source| source.contains(&expected));
            assert!(
                is_found,
                "{}:{number} is in no source:\n{block}",
                page.display()
            );
            seen += 1;
        }
    }
    assert!(seen > 20, "{seen} blocks were found");
}

/// Returns the anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let name = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = name
        .chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.map(|letter| if letter == ' ' { '-' } else { letter })
        .collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"]
        .map(|page| root.join(page))
        .to_vec();
    files(&root.join("docs"), &[".md"], &mut pages);
    files(&root.join("examples"), &[".md"], &mut pages);
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split_once(')'));
        for (link, _) in links.filter(|(link, _)| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            let shown = format!("{}: {link}", page.display());
            assert!(target.exists(), "{shown}");
            if !heading.is_empty() {
                let target = fs::read_to_string(&target).unwrap();
                let mut headings = target.lines().filter(|line| line.starts_with('#'));
                assert!(headings.any(|line| anchor(line) == heading), "{shown}");
            }
        }
    }
}
