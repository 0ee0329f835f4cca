"""Follows `docs/guide` page by page, and runs each page's service on SQLite and PostgreSQL.

A comment such as `<!-- guide: write src/main.rs -->` above a code block names the method of
`Project` that applies the block. Only the ports and the PostgreSQL URL are replaced.

To build the library only once, the project has the feature `testing` from the start, and the
README's example is built and run in the same workspace. With `--verbatim`, the project has only the
features that the guide has added so far, and the README is left to `run.py`. Blocks whose marker
starts with `verbatim` apply only then, because their dependencies would rebuild the library.

With `--dependencies`, the script only compiles the project's dependencies for a later run, at the
lowest priority. The project has its own target directory, so other Cargo commands do not wait.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WORKSPACE_TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
TARGET = WORKSPACE_TARGET / "guide"
POSTGRES = os.environ.get("HARE_TEST_POSTGRES_URL", "postgres://postgres@127.0.0.1:5432/postgres")
GUIDE_PORTS = ("3000", "9464")
GUIDE_URL = "postgres://postgres@localhost/lending"
BLOCK = re.compile(r"<!-- guide: ([^\n]+) -->\n```\w+\n(.*?)```", re.DOTALL)
README_BLOCK = re.compile(r"<!-- ((?:run|file): \S+) -->\n```\w+\n(.*?)```", re.DOTALL)
IS_VERBATIM = "--verbatim" in sys.argv
SUBSCRIPTIONS = {"billing", "catalog", "mail", "orders", "remind", "search", "welcome"}
TIMEOUT_SECONDS = 60


def shell(script, folder, **variables):
    """Runs a script, and returns its standard output."""
    print(script.strip(), flush=True)
    environment = {**os.environ, **variables}
    result = subprocess.run(
        ["bash", "-ec", script],
        cwd=folder,
        env=environment,
        stdout=subprocess.PIPE,
        text=True,
        check=False,  # a failed script's output is printed first
    )
    print(result.stdout, end="", flush=True)
    result.check_returncode()
    return result.stdout


class Service:
    """The running service. It is killed after the timeout, which ends every wait for it."""

    def __init__(self, folder, url):
        self.lines = []
        self.process = subprocess.Popen(
            [TARGET / "debug/lending"],
            cwd=folder,
            env={**os.environ, "DATABASE_URL": url},
            stdout=subprocess.PIPE,
            text=True,
        )
        self.timer = threading.Timer(TIMEOUT_SECONDS, self.process.kill)
        self.timer.start()

    def __enter__(self):
        self.expect("listening on ...")
        return self

    def __exit__(self, *_):
        self.process.terminate()
        status = self.process.wait()
        self.timer.cancel()
        assert status == 0, f"the service exited with status {status}"

    def expect(self, expected):
        """Waits until the service has printed this line, in which `...` matches any text."""
        pattern = ".*".join(map(re.escape, expected.split("...")))
        while not any(re.fullmatch(pattern, line) for line in self.lines):
            line = self.process.stdout.readline()
            assert line, f"the service did not print {expected!r}"
            if "INFO" not in line:
                print("  ", line, end="", flush=True)
            self.lines.append(line.rstrip())


class Project:
    """The reader's project. Its databases keep their data from one page to the next."""

    def __init__(self, workspace, postgres):
        self.folder = workspace / "lending"
        self.urls = ["sqlite://lending.db?mode=rwc", postgres]
        self.last_request = None

    def create(self, script):
        # With the repository's lock file and profiles, every run uses the same dependencies.
        workspace = self.folder.parent
        profiles = "[profile." + (ROOT / "Cargo.toml").read_text().split("\n[profile.", 1)[1]
        lints = '[workspace.lints.rust]\nwarnings = "deny"\n'
        # The project is built again after each step, and the library only once.
        profiles += "[profile.dev.package.lending]\nincremental = true\n"
        (workspace / "Cargo.toml").write_text(f'[workspace]\nresolver = "3"\n{lints}{profiles}')
        shutil.copy(ROOT / "Cargo.lock", workspace)
        shell(script, workspace)
        if not IS_VERBATIM:
            self.run('cargo add hare-seaorm --path "$HARE/hare-seaorm" --features testing')

    def run(self, script):
        shell(script, self.folder)

    def write(self, path, text):
        (self.folder / path).write_text(text)

    def append(self, path, text):
        self.write(path, (self.folder / path).read_text() + "\n" + text)

    def edit(self, path, diff):
        """Applies a diff whose hunks are separated by ` ...`."""
        text = (self.folder / path).read_text()
        for hunk in diff.split(" ...\n"):
            lines = hunk.splitlines(keepends=True)
            old = "".join(line[1:] for line in lines if line[0] != "+")
            new = "".join(line[1:] for line in lines if line[0] != "-")
            assert text.count(old) == 1, f"{path} does not have exactly one match for:\n{old}"
            text = text.replace(old, new)
        self.write(path, text)

    def request(self, script):
        self.last_request = script

    def output(self, text):
        """Sends the last request, and expects these lines in any order."""
        self.run("cargo build")
        for url in self.urls:
            with Service(self.folder, url) as service:
                self.run(self.last_request)
                for line in text.splitlines():
                    service.expect(line)

    def health(self, script):
        """Repeats the request until the relay is healthy and reports every subscription."""
        self.run("cargo build")
        for url in self.urls:
            with Service(self.folder, url):
                while True:
                    head, body = shell(script, self.folder).split("\n\n")
                    names = {receiver["name"] for receiver in json.loads(body)["receivers"]}
                    if head.startswith("HTTP/1.1 200") and names == SUBSCRIPTIONS:
                        break
                    time.sleep(0.1)

    def scrape(self, script):
        """Repeats the request until the exporter serves a metric of the relay."""
        self.run("cargo build")
        for url in self.urls:
            with Service(self.folder, url):
                while 'hare_outbox_healthy{outbox="hare_outbox"}' not in shell(script, self.folder):
                    time.sleep(0.1)

    def verbatim(self, method, *arguments):
        if IS_VERBATIM:
            getattr(self, method)(*arguments)

    def operate(self, script):
        """Runs commands of the `hare-outbox` that the workspace's tests have built."""
        function = 'hare-outbox() { "$PROGRAM" "$@"; }\n'
        program = str(WORKSPACE_TARGET / "debug/outbox-program")
        for url in self.urls:
            shell(function + script, self.folder, DATABASE_URL=url, PROGRAM=program)


def compile_dependencies(workspace):
    blocks = dict(BLOCK.findall(min((ROOT / "docs/guide").glob("*.md")).read_text()))
    project = Project(workspace, POSTGRES)
    project.create(blocks["create"])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    cargo = subprocess.Popen(
        ["cargo", "build"], cwd=project.folder, stderr=subprocess.PIPE, start_new_session=True
    )
    try:
        # Until it compiles, Cargo holds a lock that other Cargo commands wait for.
        if any(b"Compiling" in line for line in cargo.stderr):
            os.setpriority(os.PRIO_PGRP, cargo.pid, 19)
            # Linux may first share the CPU among sessions: see "autogroup" in sched(7).
            with contextlib.suppress(OSError):
                Path(f"/proc/{cargo.pid}/autogroup").write_text("19")
        cargo.communicate()
    finally:
        if cargo.poll() is None:
            os.killpg(cargo.pid, signal.SIGTERM)


def follow_guide(workspace, postgres):
    project = Project(workspace, postgres)
    with contextlib.ExitStack() as stack:
        unused = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in GUIDE_PORTS]
        ports = dict(zip(GUIDE_PORTS, (str(each.getsockname()[1]) for each in unused), strict=True))
    for page in sorted((ROOT / "docs/guide").glob("*.md")):
        print(f"== {page.name}", flush=True)
        text = re.sub("|".join(ports), lambda port: ports[port[0]], page.read_text())
        text = text.replace(GUIDE_URL, postgres)
        blocks = BLOCK.findall(text)
        assert len(blocks) == text.count("<!-- guide:"), "a marker has no code block"
        for marker, block in blocks:
            method, *arguments = marker.split()
            getattr(project, method)(*arguments, block)
        project.run("cargo build")


def follow_readme(workspace):
    """Builds the README's example with the libraries of the guide's project, and runs it."""
    blocks = dict(README_BLOCK.findall((ROOT / "README.md").read_text()))
    shell(blocks["run: new"], workspace)
    for path in ("src/loan.rs", "src/main.rs"):
        (workspace / "library" / path).write_text(blocks[f"file: new/{path}"])
    shell("cargo build --workspace", workspace)
    output = shell(f'timeout {TIMEOUT_SECONDS} "$CARGO_TARGET_DIR/debug/library"', workspace)
    topics = [line.split()[0] for line in output.splitlines()]
    assert topics == ["library.loan.inserted", "library.loan.updated"], output


def main():
    os.environ.update(HARE=str(ROOT), CARGO_TARGET_DIR=str(TARGET))
    os.environ["CARGO_PROFILE_DEV_INCREMENTAL"] = "false"
    os.environ.pop("CARGO_INCREMENTAL", None)  # it would override the project's profile
    os.environ.pop("TEST_DATABASE_URL", None)
    if "--dependencies" in sys.argv:
        with tempfile.TemporaryDirectory() as workspace:
            compile_dependencies(Path(workspace))
        return
    name = f"hare_test_guide_{uuid.uuid4().hex[:8]}"
    subprocess.run(["psql", "-qc", f"CREATE DATABASE {name}", POSTGRES], check=True)
    try:
        with tempfile.TemporaryDirectory() as workspace:
            follow_guide(Path(workspace), f"{POSTGRES.rsplit('/', 1)[0]}/{name}")
            if not IS_VERBATIM:
                follow_readme(Path(workspace))
    finally:
        subprocess.run(["psql", "-qc", f"DROP DATABASE {name} WITH (FORCE)", POSTGRES], check=True)


if __name__ == "__main__":
    main()
