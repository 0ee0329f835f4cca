//! Invariant: every page is in the index, and every Rust or Python block of a page appears verbatim
//! in a source file that the tests run. Blocks that belong to an application have a comment above
//! them instead, and `tests/newcomer` builds and runs those.
//!
//! `scripts/lint-docs` checks the links, and is tested here.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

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

fn relative_links(page: &str) -> impl Iterator<Item = &str> {
    page.split("](")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|link| !link.contains("://"))
}

#[test]
fn every_page_is_in_its_index() {
    let index = fs::read_to_string(root().join("README.md")).unwrap();
    let listed = Vec::from_iter(relative_links(&index).map(|link| root().join(link)));
    let mut pages = Vec::new();
    for folder in ["docs/guide", "docs/reference"] {
        files(&root().join(folder), &[".md"], &mut pages);
    }
    pages.retain(|page| !listed.contains(page));
    assert!(pages.is_empty(), "README.md lacks {pages:?}");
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

/// Runs `scripts/lint-docs` on a folder with these files, and returns its report and its problems.
///
/// `DOCS` stands for `docs`, so that the lint does not check these paths in this repository.
fn lint_docs(files: &[(&str, &str)]) -> (String, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name.replace("DOCS", "docs"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text.replace("DOCS", "docs")).unwrap();
    }
    let output = Command::new(root().join("scripts/lint-docs"))
        .arg(folder.path())
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace("docs", "DOCS");
    let problems = Vec::from_iter(text(&output.stderr).lines().map(str::to_owned));
    assert_eq!(output.status.success(), problems.is_empty(), "{output:?}");
    (text(&output.stdout), problems)
}

#[test]
fn the_docs_lint_reports_exactly_the_broken_links_and_anchors() {
    let page = "# The `a_b` option, again\n## Twice\n## Twice\n```sh\n# Comment\n```\n";
    let readme = "\
[a](DOCS/a.md#the-a_b-option-again) [b](DOCS/a.md#twice-1) [c](https://example.com/DOCS/b.md)
`[code](gone.md)` <!-- [comment](gone.md) -->
[a link that
wraps](gone.md) ![image](gone.png)
[a](DOCS/a.md#twice-2) [b](DOCS/a.md#comment) [c](#gone)
[a][defined] [b][undefined]

[defined]: DOCS/gone.md

```text
[block](gone.md)
```
";
    let source = "// DOCS/a.md#twice, DOCS/logs.md\n// DOCS/a.md#gone and DOCS/gone.md.\n";
    let (_, problems) = lint_docs(&[
        ("DOCS/a.md", page),
        ("README.md", readme),
        ("hare-seaorm/src/DOCS/logs.md", ""),
        ("src/lib.rs", source),
    ]);
    let expected = [
        "README.md:4: gone.md: no such file",
        "README.md:4: gone.png: no such file",
        "README.md:5: DOCS/a.md#twice-2: no such anchor",
        "README.md:5: DOCS/a.md#comment: no such anchor",
        "README.md:5: #gone: no such anchor",
        "README.md:6: [undefined]: no such definition",
        "README.md:8: DOCS/gone.md: no such file",
        "src/lib.rs:2: DOCS/a.md#gone: no such anchor",
        "src/lib.rs:2: DOCS/gone.md: no such file",
    ];
    assert_eq!(problems, expected);
}

#[test]
fn the_docs_lint_limits_the_words_of_the_manual() {
    let long = "word ".repeat(44_999);
    let lint = |guide| lint_docs(&[("DOCS/guide/a.md", guide), ("DOCS/reference/b.md", &long)]);

    let (report, problems) = lint("one");
    assert!(report.contains("45000 words in the manual's 2 pages"));
    assert!(problems.is_empty(), "{problems:?}");

    let (_, problems) = lint("one two");
    let expected = "the manual has 45001 words; shorten it to 45000";
    assert_eq!(problems, [expected]);
}
