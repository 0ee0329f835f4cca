"""Installs the generator, and compiles programs against the workspace's test build.

The programs are compiled with rustc directly. As Cargo packages they would resolve other features,
and so build SeaORM and the library again.
"""

import json
import os
import subprocess
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
GENERATOR_VERSION = "2.0.4"
CRATES = [
    "hare_seaorm",
    "hare_seaorm_migration",
    "sea_orm",
    "sea_orm_migration",
    "serde_json",
    "tokio",
]


def install_generator() -> None:
    """Puts sea-orm-cli on PATH, and installs it first if it is missing or outdated."""
    root = TARGET / "sea-orm-cli"
    program = root / "bin/sea-orm-cli"
    os.environ["PATH"] = f"{program.parent}:{os.environ['PATH']}"
    if program.exists():
        version = subprocess.check_output([program, "--version"], text=True)
        if GENERATOR_VERSION in version.split():
            return
    command = ["cargo", "install", "--debug", "-j1", "--locked", "--root", str(root)]
    command += [f"sea-orm-cli@{GENERATOR_VERSION}", "--bin", "sea-orm-cli", "--no-default-features"]
    command += ["--features", "codegen,runtime-tokio,sqlx-mysql,sqlx-postgres,sqlx-sqlite"]
    variables = {"CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    subprocess.run(command, check=True, env=os.environ | variables)


@cache
def library_flags() -> list[str]:
    """Builds the workspace's smallest test, and returns the flags that link its dependencies."""
    command = ["cargo", "test", "--workspace", "--locked", "--test", "names", "--no-run"]
    command += ["--message-format=json-render-diagnostics"]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    messages = [json.loads(line) for line in lines]
    flags = {f"-L{path}" for message in messages for path in message.get("linked_paths", [])}
    files = [Path(file) for message in messages for file in message.get("filenames", [])]
    flags |= {f"-Ldependency={file.parent}" for file in files}
    for crate in CRATES:
        # A build script may use a second copy of the crate, with fewer features.
        _, library = max(
            (len(message["features"]), file)
            for message in messages
            for file in message.get("filenames", [])
            if message["target"]["name"] == crate and file.endswith(".rlib")
        )
        flags.add(f"--extern={crate}={library}")
    return sorted(flags)


def rustc(folder: Path, source: str, *flags: str) -> str | None:
    """Compiles `source` to `folder/program`. Returns the compiler's errors if that fails."""
    command = ["rustc", "--edition=2024", "-Cstrip=debuginfo", source, "-o", "program", *flags]
    command += [f"-Cincremental={folder}-incremental"] * (os.getenv("CARGO_INCREMENTAL") == "1")
    result = subprocess.run(
        command + library_flags(),
        cwd=folder,
        env=os.environ | {"CARGO_PKG_NAME": "generated"},
        text=True,
        capture_output=True,
        check=False,
    )
    return result.stderr if result.returncode else None
