//! Drives Chromium through the [DevTools protocol][protocol].
//!
//! With `--remote-debugging-pipe`, Chromium reads commands from file descriptor 3 and writes
//! responses to 4. Each message is JSON followed by a NUL byte.
//!
//! [protocol]: https://chromedevtools.github.io/devtools-protocol/

use std::path::Path;
use std::process::Stdio;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};

use crate::waiting::eventually;
use crate::{chromium, within};

/// A browser, killed on drop.
#[derive(Debug)]
pub struct Browser {
    process: Child,
    responses: BufReader<ChildStdout>,
    /// The latest tab's session, once it is open.
    session: Option<Value>,
    _profile: TempDir,
}

impl Browser {
    pub async fn open(url: &str) -> Self {
        Self::open_with(url, &[]).await
    }

    /// Like [`open`](Self::open), with further command-line arguments.
    pub async fn open_with(url: &str, arguments: &[&str]) -> Self {
        let profile = tempfile::tempdir().unwrap();
        let mut process = Command::new("sh")
            .args([
                "-c",
                r#"exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null"#,
                "sh",
            ])
            .args(chromium::arguments(profile.path()))
            .args(arguments)
            .arg("--remote-debugging-pipe")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut browser = Self {
            responses: BufReader::new(process.stdout.take().unwrap()),
            process,
            session: None,
            _profile: profile,
        };
        browser.open_tab(url).await;
        browser
    }

    /// Opens `url` in a new tab, which the other methods then use. Earlier tabs stay open.
    pub async fn open_tab(&mut self, url: &str) {
        self.session = None;
        let page = self.call("Target.createTarget", json!({"url": url})).await;
        let target = json!({"targetId": page["result"]["targetId"], "flatten": true});
        let attached = self.call("Target.attachToTarget", target).await;
        assert!(attached["result"]["sessionId"].is_string(), "{attached}");
        self.session = Some(attached["result"]["sessionId"].clone());
    }

    /// Sends a command, and returns its response.
    async fn call(&mut self, method: &str, params: Value) -> Value {
        const EXITED: &str = "chromium is missing or has exited: run `scripts/services up` first";
        let mut command = json!({"id": 1, "method": method, "params": params});
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        let commands = self.process.stdin.as_mut().unwrap();
        let sent = commands.write_all(format!("{command}\0").as_bytes()).await;
        assert!(sent.is_ok(), "{EXITED}");
        loop {
            let mut bytes = Vec::new();
            within(self.responses.read_until(0, &mut bytes))
                .await
                .unwrap();
            assert_eq!(bytes.pop(), Some(0), "{EXITED}");
            let message: Value = serde_json::from_slice(&bytes).unwrap();
            // A notification has no id.
            if message["id"] == 1 {
                return message;
            }
        }
    }

    /// Runs JavaScript in the page, and returns its value. An exception returns null.
    pub async fn evaluate(&mut self, script: &str) -> Value {
        let params = json!({"expression": script, "returnByValue": true});
        self.call("Runtime.evaluate", params).await["result"]["result"]["value"].take()
    }

    /// Waits until the first element that matches `selector` has exactly this text.
    pub async fn wait_for_text(&mut self, selector: &str, text: &str) {
        println!("waiting for {text:?} in {selector}");
        let script = format!("document.querySelector({}).textContent", json!(selector));
        eventually(async || self.evaluate(&script).await == text).await;
    }

    /// Waits until the JavaScript expression `condition` is truthy.
    pub async fn wait_until(&mut self, condition: &str) {
        println!("waiting until {condition}");
        let script = format!("Boolean({condition})");
        eventually(async || self.evaluate(&script).await == true).await;
    }

    /// Waits for an element that matches `selector`, and clicks it.
    pub async fn click(&mut self, selector: &str) {
        let script = format!("document.querySelector({}).click(), true", json!(selector));
        eventually(async || self.evaluate(&script).await == true).await;
    }

    /// Focuses the first element that matches `selector`, and types `key` as a user does. Chromium
    /// restores only the fields that a user has edited.
    pub async fn type_key(&mut self, selector: &str, key: char) {
        let script = format!("document.querySelector({}).focus(), true", json!(selector));
        eventually(async || self.evaluate(&script).await == true).await;
        for kind in ["keyDown", "keyUp"] {
            let code = u32::from(key.to_ascii_uppercase());
            let event =
                json!({"type": kind, "key": key, "text": key, "windowsVirtualKeyCode": code});
            self.call("Input.dispatchKeyEvent", event).await;
        }
    }

    /// Sets the size of the screen, in pixels.
    pub async fn resize(&mut self, width: u32, height: u32) {
        let screen =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", screen)
            .await;
    }

    /// Waits until the page has loaded, and saves the screen as a PNG file.
    pub async fn screenshot(&mut self, path: &Path) {
        eventually(async || self.evaluate("document.readyState").await == "complete").await;
        let response = self.call("Page.captureScreenshot", json!({})).await;
        let data = response["result"]["data"].as_str();
        let data = data.unwrap_or_else(|| panic!("no screenshot: {response}"));
        std::fs::write(path, BASE64_STANDARD.decode(data).unwrap()).unwrap();
    }
}
