"""Scratch databases, and tables that have a nullable column for each type in types/.

Each section of those files becomes a table:

- mapped: SeaORM reads and writes the generated field. Capture and undo must be exact.
- mistyped: the generator emits a field, but SeaORM may fail to read or rewrite its value.
- ignored: the generator marks the field `ignore`.
- patched: `ignore` is removed as the manual describes. Capture and undo must be exact.
"""

import os
import re
import subprocess
import tomllib
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlparse

SERVERS = {
    "postgres": "postgres://postgres@127.0.0.1:5432/postgres",
    "mariadb": "mysql://root@127.0.0.1:3306/mysql",
    "mysql": "mysql://root@127.0.0.1:3384/mysql",
}
BACKENDS = ["sqlite", *SERVERS]
TABLES = ["mapped", "mistyped", "ignored", "patched"]


@dataclass(frozen=True)
class Sample:
    table: str
    sql_type: str
    literal: str

    @property
    def column(self) -> str:
        words = re.findall(r"[a-z0-9]+", self.sql_type.replace("[]", " array"))
        return "_".join(["col", *(words or ["untyped"])])


def execute(url: str, sql: str) -> str:
    """Runs SQL with the database's own client, and returns its rows as lines."""
    parts = urlparse(url)
    if parts.scheme == "sqlite":
        command = ["sqlite3", "-bail", parts.path]
    elif parts.scheme == "mysql":
        command = ["mariadb", "--skip-column-names", "--default-character-set=utf8mb4"]
        command += [f"--host={parts.hostname}", f"--port={parts.port or 3306}"]
        command += [f"--user={parts.username}", f"--password={unquote(parts.password or '')}"]
        command += [parts.path[1:]]
    else:
        command = ["psql", "-XqAt", "--set=ON_ERROR_STOP=1", url]
    result = subprocess.run(command, input=sql, text=True, capture_output=True, check=False)
    if result.returncode:
        raise RuntimeError(f"{command[0]} failed: {result.stderr}")
    return result.stdout


@contextmanager
def database(backend: str, folder: Path) -> Iterator[str]:
    """Yields the URL of an empty database. SQLite's file is created in `folder`."""
    if backend == "sqlite":
        url = f"sqlite://{folder}/database.db"
        execute(url, "PRAGMA journal_mode = WAL")
        yield url
        return
    server = os.environ.get(f"HARE_TEST_{backend.upper()}_URL", SERVERS[backend])
    name = f"hare_generated_{uuid.uuid4().hex[:8]}"
    is_postgres = backend == "postgres"
    execute(server, f"CREATE DATABASE {name} {'' if is_postgres else 'CHARACTER SET utf8mb4'}")
    try:
        yield urlparse(server)._replace(path=f"/{name}").geturl()
    finally:
        execute(server, f"DROP DATABASE {name} {'WITH (FORCE)' if is_postgres else ''}")


def create_tables(backend: str, url: str) -> list[Sample]:
    """Creates the tables, and returns a sample for each of their columns."""
    samples: list[Sample] = []
    for name in ["mysql-family", backend] if backend in ("mysql", "mariadb") else [backend]:
        sections = tomllib.loads((Path(__file__).parent / f"types/{name}.toml").read_text())
        execute(url, sections.pop("setup", ""))
        for table, types in sections.items():
            samples += [Sample(table, sql_type, literal) for sql_type, literal in types.items()]
    for table in TABLES:
        columns = ["id integer NOT NULL PRIMARY KEY", "note varchar(20) NOT NULL"]
        columns += [f"{s.column} {s.sql_type} NULL" for s in samples if s.table == table]
        execute(url, f"CREATE TABLE {table} ({', '.join(columns)})")
    return samples
