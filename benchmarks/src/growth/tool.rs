//! Runs `hare-outbox` as a child process.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::Result;

pub const NAME: &str = "hare-outbox";

pub struct Tool {
    path: PathBuf,
    url: String,
}

impl Tool {
    /// Uses `path`, or else the binary next to this program. Fails if it is needed but missing.
    pub fn find(path: Option<PathBuf>, url: &str, is_needed: bool) -> Result<Self> {
        let file_name = format!("{NAME}{}", env::consts::EXE_SUFFIX);
        let path = path.unwrap_or(env::current_exe()?.with_file_name(file_name));
        if is_needed && !path.is_file() {
            return Err(format!(
                "{} does not exist: run `cargo build --release -p hare-seaorm --features cli`, \
                 or pass its path to `--hare-outbox`",
                path.display()
            )
            .into());
        }
        let url = url.to_owned();
        Ok(Self { path, url })
    }

    /// Runs a command that must succeed, and returns its standard output.
    pub fn run(&self, arguments: &str) -> Result<String> {
        let mut command = Command::new(&self.path);
        command
            .args(arguments.split(' '))
            .env("DATABASE_URL", &self.url);
        let output = command.output()?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{}: {stderr}", output.status).into());
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a command with `--json`, and returns the number in `field`.
    pub fn count(&self, arguments: &str, field: &str) -> Result<u64> {
        let line: Value = serde_json::from_str(&self.run(&format!("{arguments} --json"))?)?;
        Ok(line[field]
            .as_u64()
            .ok_or_else(|| format!("no `{field}` in {line}"))?)
    }
}
