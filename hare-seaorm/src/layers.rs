//! Tests that the source has no import cycles, so that it can be read one module at a time.
//!
//! The rule applies inside every folder: the files and subfolders of a folder must not depend on
//! each other in a cycle. A module and its own children may use each other. `ARCHITECTURE.md` lists
//! the resulting order.
//!
//! A `pub use` is not a dependency. Code that uses a re-exported name depends on the file that
//! defines it. Items under `#[cfg(test)]` are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Item, UseTree, Visibility};

/// Modules that form a top-level layer of their own, although they are stored in another's folder.
///
/// Connections signal wakeups, and the wakeups in `wakeup::server` use connections and brokers.
const OWN_LAYERS: [&str; 1] = ["wakeup::server"];

/// The segments of a path, such as `["capture", "engine"]`. The crate root is empty.
type Segments = Vec<String>;

#[derive(Default)]
struct Module {
    /// The path behind each name that a `use` declares.
    imports: BTreeMap<String, Segments>,
    /// Every path that the code mentions, as written.
    mentions: BTreeSet<Segments>,
}

/// The modules of one crate that have a file of their own.
#[derive(Default)]
struct Crate(BTreeMap<Segments, Module>);

impl Crate {
    fn read(root: &Path) -> Self {
        let mut modules = Self::default();
        modules.add(Vec::new(), root, &|file| fs::read_to_string(file).ok());
        modules
    }

    /// Parses `file` as the module `name`, and then the files of its children.
    fn add(&mut self, name: Segments, file: &Path, read: &dyn Fn(&Path) -> Option<String>) {
        let source = read(file).unwrap_or_else(|| panic!("cannot read {}", file.display()));
        let mut module = Module::default();
        for item in syn::parse_file(&source).unwrap().items {
            let tokens = item.to_token_stream();
            if is_test_only(tokens.clone()) {
                continue;
            }
            match item {
                // A file under `#[path]` belongs to another crate, and is checked there.
                Item::Mod(child) if child.attrs.iter().any(|attr| attr.path().is_ident("path")) => {
                }
                Item::Mod(child) if child.content.is_none() => {
                    let child = child.ident.to_string();
                    let mut child_file = file.with_file_name(&child).with_extension("rs");
                    if read(&child_file).is_none() {
                        child_file = file.with_file_name(&child).join("mod.rs");
                    }
                    self.add([&name[..], &[child]].concat(), &child_file, read);
                }
                Item::Use(import) => {
                    for (alias, path) in flatten(&import.tree, Vec::new()) {
                        if matches!(import.vis, Visibility::Inherited) {
                            module.mentions.insert(path.clone());
                        }
                        module.imports.insert(alias, path);
                    }
                }
                _ => collect_paths(tokens, &mut module.mentions),
            }
        }
        self.0.insert(name, module);
    }

    /// Returns the module that defines the item at `path`, as written in the module `from`.
    ///
    /// Returns `from` itself for local names and for items of other crates.
    fn resolve(&self, from: &[String], path: &[String]) -> Segments {
        let Some((first, rest)) = path.split_first() else {
            return from.to_vec();
        };
        let child = [from, std::slice::from_ref(first)].concat();
        match first.as_str() {
            "crate" => self.resolve(&[], rest),
            "super" if !from.is_empty() => self.resolve(&from[..from.len() - 1], rest),
            "self" => self.resolve(from, rest),
            _ if self.0.contains_key(&child) => self.resolve(&child, rest),
            _ => match self.0[from].imports.get(first) {
                // `use name::name` imports from another crate. Following it would never end.
                Some(import) if import[0] != *first => self.resolve(from, &[import, rest].concat()),
                _ => from.to_vec(),
            },
        }
    }

    /// Returns every dependency between two siblings, with one path that causes it.
    fn dependencies(&self) -> BTreeMap<(Segments, Segments), String> {
        let mut dependencies = BTreeMap::new();
        for (name, module) in &self.0 {
            let user = layer(name);
            for path in &module.mentions {
                let used = layer(&self.resolve(name, path));
                // Without a differing segment, one module is the other or one of its ancestors.
                if let Some(depth) = user.iter().zip(&used).position(|(a, b)| a != b) {
                    let siblings = (user[..=depth].to_vec(), used[..=depth].to_vec());
                    let cause = format!("{} uses {}", name.join("::"), path.join("::"));
                    dependencies.entry(siblings).or_insert(cause);
                }
            }
        }
        dependencies
    }

    /// Describes each dependency that is part of a cycle, grouped by the folder of the cycle.
    fn cycles(&self) -> BTreeMap<String, Vec<String>> {
        let dependencies = self.dependencies();
        let mut used_by = BTreeMap::<&Segments, Vec<&Segments>>::new();
        for (user, used) in dependencies.keys() {
            used_by.entry(user).or_default().push(used);
        }
        let mut cycles = BTreeMap::<String, Vec<String>>::new();
        for ((user, used), cause) in &dependencies {
            let mut reachable = BTreeSet::from([used]);
            let mut pending = vec![used];
            while let Some(module) = pending.pop() {
                for &to in used_by.get(module).into_iter().flatten() {
                    if reachable.insert(to) {
                        pending.push(to);
                    }
                }
            }
            if reachable.contains(user) {
                let folder = user[..user.len() - 1].join("::");
                let edge = format!("{} -> {}: {cause}", user.join("::"), used.join("::"));
                cycles.entry(folder).or_default().push(edge);
            }
        }
        cycles
    }
}

/// Returns the position of a module among the layers: its name, except under [`OWN_LAYERS`].
fn layer(module: &[String]) -> Segments {
    for own in OWN_LAYERS {
        let prefix: Segments = own.split("::").map(str::to_owned).collect();
        if let Some(rest) = module.strip_prefix(&prefix[..]) {
            return [&[own.to_owned()], rest].concat();
        }
    }
    module.to_vec()
}

/// Returns true if the attributes at the start of an item include `#[cfg(test)]`.
fn is_test_only(item: TokenStream) -> bool {
    item.into_iter()
        .take_while(|token| !matches!(token, TokenTree::Ident(_)))
        .any(|token| token.to_string().replace(' ', "") == "[cfg(test)]")
}

/// Returns each name that a `use` declares, with its full path.
fn flatten(tree: &UseTree, mut path: Segments) -> Vec<(String, Segments)> {
    let (ident, alias) = match tree {
        UseTree::Path(parent) => {
            path.push(parent.ident.to_string());
            return flatten(&parent.tree, path);
        }
        UseTree::Group(group) => {
            let trees = group.items.iter();
            return trees.flat_map(|tree| flatten(tree, path.clone())).collect();
        }
        UseTree::Glob(_) => return vec![("*".to_owned(), path)],
        UseTree::Name(name) => (&name.ident, None),
        UseTree::Rename(rename) => (&rename.ident, Some(rename.rename.to_string())),
    };
    if ident != "self" {
        path.push(ident.to_string());
    }
    vec![(alias.unwrap_or_else(|| path.last().unwrap().clone()), path)]
}

/// Adds every `a::b::c` in `tokens` to `paths`. Reading tokens also covers the arguments of macros.
fn collect_paths(tokens: TokenStream, paths: &mut BTreeSet<Segments>) {
    let mut path = Segments::new();
    let mut colons = 0;
    for token in tokens {
        match token {
            TokenTree::Punct(punct) if punct.as_char() == ':' => {
                colons += 1;
                continue;
            }
            TokenTree::Ident(ident) if colons == 2 => path.push(ident.to_string()),
            TokenTree::Ident(ident) => {
                paths.insert(std::mem::replace(&mut path, vec![ident.to_string()]));
            }
            other => {
                paths.insert(std::mem::take(&mut path));
                if let TokenTree::Group(group) = other {
                    collect_paths(group.stream(), paths);
                }
            }
        }
        colons = 0;
    }
    paths.insert(path);
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

#[test]
fn the_library_has_no_import_cycles() {
    let library = Crate::read(&workspace().join("hare-seaorm/src/lib.rs"));
    assert!(library.dependencies().len() > 300);
    let cycles = library.cycles();
    assert!(cycles.is_empty(), "{cycles:#?}");
}

#[test]
fn the_other_crates_and_the_programs_have_no_import_cycles() {
    let mut roots = [
        "hare-seaorm/src/bin/hare-outbox/main.rs",
        "hare-seaorm-derive/src/lib.rs",
        "hare-seaorm-migration/src/lib.rs",
        "benchmarks/src/main.rs",
        "benchmarks/peers/src/main.rs",
    ]
    .map(|root| workspace().join(root))
    .to_vec();
    for example in fs::read_dir(workspace().join("examples")).unwrap() {
        let example = example.unwrap().path();
        // Its two entities declare a SeaORM relation in both directions.
        if example.is_dir() && !example.ends_with("quickstart") {
            roots.push(example.join("src/main.rs"));
        }
    }
    let cycles: BTreeMap<_, _> = roots
        .iter()
        .map(|root| (root, Crate::read(root).cycles()))
        .filter(|(_, cycles)| !cycles.is_empty())
        .collect();
    assert!(cycles.is_empty(), "{cycles:#?}");
}

#[test]
fn a_cycle_inside_a_folder_is_found_through_a_re_export() {
    let cycles = |second: &str| {
        let files = BTreeMap::from([
            ("lib.rs", "mod folder; pub use folder::First;"),
            (
                "folder/mod.rs",
                "mod a; mod b; pub use a::First; struct Shared;",
            ),
            (
                "folder/a.rs",
                "use super::{Shared, b::second}; pub struct First;",
            ),
            ("folder/b.rs", second),
        ]);
        let read = |file: &Path| files.get(file.to_str()?).map(ToString::to_string);
        let mut modules = Crate::default();
        modules.add(Vec::new(), Path::new("lib.rs"), &read);
        modules.cycles()
    };
    assert_eq!(
        cycles("pub fn second() { vec![crate::First]; }")["folder"],
        [
            "folder::a -> folder::b: folder::a uses super::b::second",
            "folder::b -> folder::a: folder::b uses crate::First",
        ]
    );
    assert!(cycles("pub fn second() -> super::Shared {}").is_empty());
    assert!(cycles("#[cfg(test)] mod tests { use crate::First; }").is_empty());
}
