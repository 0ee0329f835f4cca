//! Invariant: every link resolves, and every Rust or Python block of a page appears verbatim in a
//! source file that the tests run. Blocks that belong to an application have a comment above them
//! instead, and `tests/newcomer` builds and runs those.

use std::fs;
use std::path::{Path, PathBuf};

const CRATE_READMES: [&str; 3] = [
    "hare-seaorm/README.md",
    "hare-seaorm-derive/README.md",
    "hare-seaorm-migration/README.md",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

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

/// Returns the code blocks of a page with their line numbers, except those of `tests/newcomer`.
fn blocks(page: &str) -> Vec<(usize, String)> {
    let mut blocks = Vec::new();
    let (mut previous_line, mut block) = ("", None);
    for (number, line) in page.lines().enumerate() {
        let is_marked = ["<!-- file:", "<!-- guide:"]
            .iter()
            .any(|marker| previous_line.starts_with(marker));
        match (&mut block, line.trim()) {
            (None, "```rust" | "```python" | "```diff") if !is_marked => {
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
    let root = root();
    let mut sources = Vec::new();
    for folder in [
        "tests/manual",
        "tests/transports",
        "tests/frameworks/actix/src",
        "examples",
    ] {
        files(&root.join(folder), &[".rs", ".py"], &mut sources);
    }
    let sources: Vec<String> = sources
        .iter()
        .map(|path| normalized(&fs::read_to_string(path).unwrap()))
        .collect();
    let mut pages = vec![root.join("README.md"), root.join("CHANGELOG.md")];
    pages.extend(CRATE_READMES.map(|page| root.join(page)));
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

fn relative_links(page: &str) -> impl Iterator<Item = &str> {
    page.split("](")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|link| !link.contains("://"))
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let root = root();
    let mut pages = [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "tests/README.md",
    ]
    .map(|page| root.join(page))
    .to_vec();
    files(&root.join("docs"), &[".md"], &mut pages);
    files(&root.join("examples"), &[".md"], &mut pages);
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for link in relative_links(&text) {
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

#[test]
fn every_page_is_in_its_index() {
    for (folder, index) in [
        ("docs/guide", "README.md"),
        ("docs/reference", "docs/reference/README.md"),
    ] {
        let index = root().join(index);
        let text = fs::read_to_string(&index).unwrap();
        let listed = Vec::from_iter(relative_links(&text).map(|link| index.with_file_name(link)));
        let mut pages = Vec::new();
        files(&root().join(folder), &[".md"], &mut pages);
        pages.retain(|page| *page != index && !listed.contains(page));
        assert!(pages.is_empty(), "{pages:?}");
    }
}

#[test]
fn every_example_is_in_the_index() {
    let examples = root().join("examples");
    let index = fs::read_to_string(examples.join("README.md")).unwrap();
    let listed = Vec::from_iter(relative_links(&index).map(|link| examples.join(link)));
    let missing: Vec<PathBuf> = fs::read_dir(&examples)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir() && !listed.contains(path))
        .collect();
    assert!(missing.is_empty(), "examples/README.md lacks {missing:?}");
}

#[test]
fn the_readme_of_a_crate_has_no_link_that_needs_the_repository() {
    for page in CRATE_READMES {
        let text = fs::read_to_string(root().join(page)).unwrap();
        assert_eq!(relative_links(&text).next(), None, "{page}");
    }
}

#[test]
fn every_page_that_a_message_or_comment_names_exists() {
    let mut sources = Vec::new();
    for folder in ["hare-seaorm", "hare-seaorm-derive", "hare-seaorm-migration"] {
        files(&root().join(folder), &[".rs", ".md"], &mut sources);
    }
    let mut seen = 0;
    for source in sources {
        let text = fs::read_to_string(&source).unwrap();
        let words =
            text.split(|letter: char| !letter.is_alphanumeric() && !"/.-_".contains(letter));
        for page in words.filter(|word| word.starts_with("docs/")) {
            let page = page.trim_end_matches('.');
            // The pages that rustdoc includes are in a second `docs` folder.
            let exists = ["", "hare-seaorm/src"]
                .iter()
                .any(|base| root().join(base).join(page).exists());
            assert!(exists, "{}: {page}", source.display());
            seen += 1;
        }
    }
    assert!(seen > 0);
}
