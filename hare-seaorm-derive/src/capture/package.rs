//! Determines the default `app` from the Cargo package that declares an entity.
//!
//! The `app` names the service. It is the first half of an entity's label, such as `library` in
//! `library.Loan`.

use std::path::PathBuf;

/// Common names for a package of entities. They do not identify a service, so they are not accepted
/// as the default `app`.
const GENERIC_PACKAGE_NAMES: [&str; 4] = ["entity", "entities", "model", "models"];

/// The Cargo package that declares an entity.
#[derive(Debug, Default)]
pub(super) struct Package {
    /// `None` if the crate is not built by Cargo.
    name: Option<String>,
    /// `None` if the crate is not built by Cargo, or if the file cannot be read.
    pub(super) manifest: Option<Manifest>,
}

/// A package's `Cargo.toml`.
#[derive(Debug)]
pub(super) struct Manifest {
    pub(super) path: PathBuf,
    text: String,
}

impl Package {
    /// Returns the package being compiled, as described by Cargo's environment variables.
    pub(super) fn current() -> Self {
        let name = std::env::var("CARGO_PKG_NAME").ok();
        let manifest = std::env::var_os("CARGO_MANIFEST_DIR").and_then(|directory| {
            let path = PathBuf::from(directory).join("Cargo.toml");
            let text = std::fs::read_to_string(&path).ok()?;
            Some(Manifest { path, text })
        });
        Self { name, manifest }
    }

    /// Returns the `app` for entities that do not set one: the value in the manifest's metadata, or
    /// else the package name.
    ///
    /// # Errors
    /// Returns the message for a compile error if the manifest's value is invalid. If the manifest
    /// has no value, fails if the package name is generic or unknown.
    pub(super) fn default_app(&self) -> Result<String, String> {
        if let Some(value) = self.app_in_manifest() {
            let app = value.as_str().filter(|app| !app.trim().is_empty());
            let problem =
                "`app` under `[package.metadata.hare]` in Cargo.toml must be a non-empty string";
            return Ok(app.ok_or(problem)?.to_owned());
        }
        match self.name.as_deref() {
            Some(name) if GENERIC_PACKAGE_NAMES.contains(&name) => Err(with_hint(&format!(
                "the package name `{name}` is too generic to be the default `app`"
            ))),
            Some(name) => Ok(name.to_owned()),
            None => Err(with_hint(
                "`app` has no default because this crate is not built by Cargo",
            )),
        }
    }

    /// Returns the value of `app` under `[package.metadata.hare]`, if there is one.
    pub(super) fn app_in_manifest(&self) -> Option<toml::Value> {
        let text = &self.manifest.as_ref()?.text;
        // Ignore a manifest that does not parse, because Cargo reports it.
        let manifest = text.parse::<toml::Table>().ok()?;
        let metadata = manifest.get("package")?.get("metadata")?;
        metadata.get("hare")?.get("app").cloned()
    }
}

/// Appends a hint on how to set `app` to an error message.
fn with_hint(problem: &str) -> String {
    format!(
        "{problem}; name the service with `#[hare(capture(app = \"library\"))]`, or for the whole package \
         with `app = \"library\"` under `[package.metadata.hare]` in Cargo.toml"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, manifest: &str) -> Package {
        Package {
            name: Some(name.to_owned()),
            manifest: Some(Manifest {
                path: "/library/Cargo.toml".into(),
                text: manifest.to_owned(),
            }),
        }
    }

    #[test]
    fn a_manifest_can_start_with_a_byte_order_mark() {
        let manifest = "\u{feff}[package.metadata.hare]\napp = \"library\"\n";
        assert_eq!(package("shop", manifest).default_app().unwrap(), "library");
    }

    #[test]
    fn the_manifest_overrides_the_package_name() {
        let manifest = "[package]\nname = \"entity\"\n[package.metadata.hare]\napp = \"library\"\n";
        assert_eq!(
            package("entity", manifest).default_app().as_deref(),
            Ok("library")
        );
    }

    #[test]
    fn the_package_name_is_the_default() {
        let mut package = package("library", "[package]\nname = \"library\"\n");
        assert_eq!(package.default_app().as_deref(), Ok("library"));
        package.manifest = None;
        assert_eq!(package.default_app().as_deref(), Ok("library"));
    }

    #[test]
    fn a_generic_package_name_is_rejected_with_both_fixes() {
        for name in ["entity", "entities", "model", "models"] {
            let message = package(name, "").default_app().expect_err(name);
            assert!(message.contains(&format!("`{name}`")), "{message}");
            assert!(
                message.contains("#[hare(capture(app = \"library\"))]"),
                "{message}"
            );
            assert!(message.contains("[package.metadata.hare]"), "{message}");
        }
    }

    #[test]
    fn a_blank_or_non_string_app_is_rejected() {
        for app in ["3", "\"\"", "\" \"", "[\"library\"]"] {
            let package = package(
                "library",
                &format!("[package.metadata.hare]\napp = {app}\n"),
            );
            assert!(
                package
                    .default_app()
                    .expect_err(app)
                    .contains("must be a non-empty string"),
                "{app}"
            );
        }
    }

    #[test]
    fn without_cargo_the_service_must_be_named() {
        let message = Package::default().default_app().expect_err("no name");
        assert!(message.contains("not built by Cargo"), "{message}");
    }
}
