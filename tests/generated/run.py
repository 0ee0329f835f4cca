"""Runs sea-orm-cli with the manual's command, and tests the entities that it generates."""

import argparse
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import schema
import toolchain

MANUAL = toolchain.ROOT / "docs/reference/adopting.md"
FORMATS = ["compact", "dense"]
PARTS = ["recipe", "types"]


def block(marker: str) -> str:
    """Returns the manual's only code block that follows `<!-- marker -->`."""
    pattern = rf"<!-- {re.escape(marker)} -->\n```\w+\n(.*?)```"
    [text] = re.findall(pattern, MANUAL.read_text(), re.DOTALL)
    return text


@dataclass
class Application:
    backend: str
    entity_format: str
    folder: Path
    url: str

    def run(self, *command: str, stderr: int | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command,
            cwd=self.folder,
            env=os.environ | {"DATABASE_URL": self.url},
            text=True,
            stdout=subprocess.PIPE,
            stderr=stderr,
            check=False,
        )

    def generate(self, command: str) -> dict[str, str]:
        """Runs the generator, and returns the contents of its files by name."""
        command = f"{command.rstrip()} --entity-format {self.entity_format}"
        result = self.run("bash", "-ec", command, stderr=subprocess.STDOUT)
        if result.returncode:
            raise RuntimeError(f"the generator failed:\n{result.stdout}")
        return {file.name: file.read_text() for file in (self.folder / "src/entity").iterdir()}

    def regenerate(self, command: str, first: dict[str, str]) -> Iterator[str]:
        """Yields a mismatch if the library's tables change the generator's output."""
        for name, text in self.generate(command).items():
            if first.get(name) != text:
                yield f"the second generation added or changed {name}"

    def build_and_run(self, source: str) -> subprocess.CompletedProcess[str]:
        errors = toolchain.rustc(self.folder, source, f'--cfg=backend="{self.backend}"')
        if errors is not None:
            raise RuntimeError(f"{source} does not compile:\n{errors}")
        result = self.run("./program")
        (self.folder / "program").unlink()  # large, and there is one per combination
        return result


def test_recipe(app: Application) -> Iterator[str]:
    """Follows the manual's steps, then changes the schema. Yields the mismatches."""
    sql = block("file: generated/schema.sql")
    if app.backend == "sqlite":
        sql = sql.replace("serial PRIMARY KEY", "integer NOT NULL PRIMARY KEY AUTOINCREMENT")
    elif app.backend != "postgres":
        sql = sql.replace("serial", "integer AUTO_INCREMENT").replace("tsvector", "longtext")
    schema.execute(app.url, sql)
    command = block("run: generated")
    first = app.generate(command)
    (app.folder / "src/capture.rs").write_text(block("file: generated/src/capture.rs"))
    yield from run_recipe(app)
    yield from app.regenerate(command, first)

    schema.execute(app.url, "ALTER TABLE account ADD COLUMN api_secret text")
    app.generate(command)
    errors = toolchain.rustc(app.folder, "src/recipe.rs", "--emit=metadata")
    if "would contain `api_secret`" not in (errors or ""):
        yield "a new secret column is not a compile error"

    schema.execute(app.url, "ALTER TABLE account RENAME COLUMN password_hash TO digest")
    app.generate(command)
    errors = toolchain.rustc(app.folder, "src/recipe.rs", "--emit=metadata")
    if "`PasswordHash`" not in (errors or ""):
        yield "renaming a sensitive column is not a compile error in the profile"


def run_recipe(app: Application) -> Iterator[str]:
    """Checks the events, and that `check` reports nothing."""
    result = app.build_and_run("src/recipe.rs")
    if result.returncode:
        raise RuntimeError(f"the program exited with status {result.returncode}")
    output = json.loads(result.stdout)
    account = {"id": 1, "email": "ada@example.com", "public_api_key": "public"}
    expected = [
        ["shop.Account", account],
        ["shop.Article", {"id": 1, "name": "Tea"}],
    ]
    if output["events"] != expected:
        yield f"the events are {output['events']} instead of {expected}"
    for finding in output["findings"]:
        yield f"unexpected finding: {finding}"


def patch(source: str, backend: str) -> str:
    """Applies the manual's patch for fields that the generator ignores."""
    source = re.sub(r"\bignore,\s*", "", source)
    if backend == "postgres":
        return re.sub(r'"custom\(\\"(\w+)\\"\)",', r'\g<0> save_as = "\1",', source)
    return source if backend == "sqlite" else re.sub(r'select_as = "text",\s*', "", source)


def test_types(app: Application, column_filter: str) -> Iterator[str]:
    """Tests the columns whose `table.column` contains the filter. Yields the mismatches."""
    samples = schema.create_tables(app.backend, app.url)
    samples = [s for s in samples if column_filter in f"{s.table}.{s.column}"]
    if not samples:
        raise RuntimeError(f"no column matches {column_filter}")
    lines = [f"{s.table}\t{s.column}\t{s.literal}\n" for s in samples]
    (app.folder / "samples.tsv").write_text("".join(lines))
    # The manual's variant for options per entity, without hooks.
    command = re.sub(r"profile = [\w:]+, hooks", "profile = Entity", block("run: generated"))
    first = app.generate(command)
    (app.folder / "src/entity/patched.rs").write_text(patch(first["patched.rs"], app.backend))

    result = app.build_and_run("src/main.rs")
    steps: dict[str, list[str]] = defaultdict(list)
    for line in result.stdout.splitlines():
        column, step, message = line.split("\t")
        steps[f"{column}: {message}"].append(step)
    for mismatch, names in steps.items():
        yield f"{mismatch} [{', '.join(names)}]"
    if result.returncode:
        yield f"the program exited with status {result.returncode}"
    yield from app.regenerate(command, first)


def test(backend: str, entity_format: str, part: str, column_filter: str) -> Iterator[str]:
    """Runs one combination in a new folder and database. Yields the mismatches."""
    folder = toolchain.TARGET / "generated" / f"{backend}-{entity_format}-{part}"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(Path(__file__).parent / "src", folder / "src")
    try:
        with schema.database(backend, folder) as url:
            app = Application(backend, entity_format, folder, url)
            yield from test_recipe(app) if part == "recipe" else test_types(app, column_filter)
    except RuntimeError as error:
        yield str(error)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak generated", description=__doc__)
    parser.add_argument("--database", nargs="+", choices=schema.BACKENDS, default=schema.BACKENDS)
    parser.add_argument("--format", nargs="+", choices=FORMATS, default=FORMATS)
    parser.add_argument("--part", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--column", default="", help="a part of a name, such as mapped.col_date")
    options = parser.parse_args()
    if servers := [backend for backend in options.database if backend != "sqlite"]:
        subprocess.run([toolchain.ROOT / "scripts/services", "up", *servers], check=True)
    toolchain.install_generator()
    mismatches = 0
    for combination in itertools.product(options.database, options.format, options.part):
        print(*combination, flush=True)
        for mismatch in test(*combination, options.column):
            print(f"  FAILED {mismatch}", flush=True)
            mismatches += 1
    print(f"{mismatches} mismatches")
    sys.exit(1 if mismatches else 0)


if __name__ == "__main__":
    main()
