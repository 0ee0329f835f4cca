#!/usr/bin/env python3
"""Measures how much CPU time hare-seaorm adds to an application's debug builds.

Each case is a generated crate in two variants, one that uses the library and one that does similar
work with SeaORM alone. A round compiles both from clean, with their dependencies already built. The
program prints the median CPU time of each variant, and the median of the rounds' ratios.
"""

import argparse
import os
import resource
import shutil
import statistics
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
ENTITIES = 30
CALL_SITES = 100
# The call sites are spread over this many entities, which are in a crate of their own.
CALLED_ENTITIES = 10

COLUMNS = """
    #[sea_orm(primary_key)]
    pub id: i32,
    pub name: String,
    pub note: Option<String>,
    pub code: Uuid,
    pub count: i32,
    pub total: i64,
    pub ratio: f64,
    pub price: Decimal,
    pub is_active: bool,
    pub settings: Json,
    pub created_at: DateTimeUtc,
    pub closed_at: Option<DateTimeUtc>,
"""

HOOK = """
    async fn before_save<C: ConnectionTrait>(mut self, _: &C, _: bool) -> Result<Self, DbErr> {
        self.count = sea_orm::Set(1);
        Ok(self)
    }
"""

WRITES = [
    "model.into_active_model().insert(&db).await?",
    "model.into_active_model().reset_all().update(&db).await?",
    "model.delete(&db).await?",
    "Entity::insert_many([model.into_active_model()]).exec(&db).await?",
    "Entity::update_many().col_expr(Column::Count, Expr::val(1)).exec(&db).await?",
    "Entity::delete_by_id(model.id).exec(&db).await?",
    "model.into_active_model().save(&db).await?",
]
INSERT = "Entity::insert(model.into_active_model()).exec(&db).await?"
SELECT = "Entity::find_by_id(model.id).all(&db).await?"
ENQUEUE = (
    "hare_seaorm::outbox::enqueue(&db, hare_seaorm::OutboxMessage::new(&model.name, &model.id)?)"
    ".await?"
)
HISTORY = "hare_seaorm::history::of_id::<Entity>(model.id, &db).await?"
TRANSACTION = f"{{ let db = db.begin().await?; {SELECT}; db.commit().await? }}"
INBOX = (
    'hare_seaorm::inbox::Inbox::new("app")'
    ".process_once(&db, model.code, async |db| Entity::find_by_id(model.id).all(db).await).await?"
)
RELAY = """{
    let deliver = |_: hare_seaorm::outbox::Model| async { Ok::<_, std::io::Error>(()) };
    let delivery = hare_seaorm::CallableDelivery::new(deliver);
    hare_seaorm::OutboxRelay::new(db, delivery).start().await?.stop().await
}"""


@dataclass(frozen=True)
class Source:
    """The `lib.rs` of the two generated crates. `app` is measured, and depends on `entities`."""

    app: str
    entities: str = ""


# Returns the variant with the library if the argument is true, and otherwise the one without.
Case = Callable[[bool], Source]


def entity(number: int, captured: bool, dense: bool, hooks: bool) -> str:
    """Returns an entity's module. `dense` selects the format of `#[sea_orm::model]`."""
    lines = [f"pub mod entity_{number} {{", "use sea_orm::entity::prelude::*;"]
    if captured:
        lines.append("use hare_seaorm::ChangeCapture;")
    if dense:
        lines.append("#[sea_orm::model]")
    derive = ", ChangeCapture" if captured else ""
    lines.append(f"#[derive(Clone, Debug, PartialEq, DeriveEntityModel{derive})]")
    lines.append(f'#[sea_orm(table_name = "entity_{number}")]')
    if captured:
        option = ", hooks" if hooks else ""
        lines.append(f'#[hare(capture(app = "app", payload = "before_and_after"{option}))]')
    lines.append(f"pub struct Model {{{COLUMNS}}}")
    if not dense:
        lines.append("#[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)] pub enum Relation {}")
    if hooks:
        lines.append("#[hare_seaorm::behavior]" if captured else "#[async_trait::async_trait]")
        lines.append(f"impl ActiveModelBehavior for ActiveModel {{{HOOK}}}")
    elif not captured:
        lines.append("impl ActiveModelBehavior for ActiveModel {}")
    return "\n".join([*lines, "}\n"])


def entities(dense: bool = False, hooks: bool = False) -> Case:
    """Returns a case that only declares entities."""
    return lambda captured: Source(
        "".join(entity(number, captured, dense, hooks) for number in range(ENTITIES))
    )


def call_site(number: int, expression: str) -> str:
    """Returns a function that evaluates `expression` in a spawned task."""
    module = f"entities::entity_{number % CALLED_ENTITIES}"
    return f"""
        pub fn call_{number}(db: DatabaseConnection, model: {module}::Model) {{
            use {module}::*;
            tokio::spawn(async move {{
                {expression};
                Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
            }});
        }}
    """


def calls(ours: list[str], plain: list[str], count: int = CALL_SITES) -> Case:
    """Returns a case with `count` call sites, which cycle through the given expressions."""

    def source(captured: bool) -> Source:
        expressions = ours if captured else plain
        header = (
            "#![allow(unused)]\n"
            "use sea_orm::{IntoActiveModel, TransactionTrait, entity::prelude::*};\n"
        )
        sites = (call_site(n, expressions[n % len(expressions)]) for n in range(count))
        declared = (entity(n, captured, False, False) for n in range(CALLED_ENTITIES))
        return Source(header + "".join(sites), "".join(declared))

    return source


CASES = {
    "entities": entities(),
    "entities-hooks": entities(hooks=True),
    "entities-model": entities(dense=True),
    "entities-model-hooks": entities(dense=True, hooks=True),
    "writes": calls(WRITES, WRITES),
    "enqueue": calls([ENQUEUE], [INSERT]),
    "history": calls([HISTORY], [SELECT]),
    "inbox": calls([INBOX], [TRANSACTION]),
    "relay": calls([RELAY], [SELECT], count=1),
}


class Workspace:
    """The generated crates, with the features of the README's example and Cargo's defaults."""

    def __init__(self, directory: Path, library: Path) -> None:
        self.directory = directory
        features = 'features = ["runtime-tokio", "sqlx-sqlite"]'
        dependencies = f"""
            async-trait = "0.1"
            hare-seaorm = {{ path = "{library / "hare-seaorm"}", {features} }}
            sea-orm = {{ version = "2", {features} }}
            tokio = {{ version = "1", features = ["full"] }}
        """
        for name, extra in [("entities", ""), ("app", 'entities.path = "../entities"')]:
            package = f'[package]\nname = "{name}"\nedition = "2024"\n'
            self.write(f"{name}/Cargo.toml", f"{package}[dependencies]{dependencies}{extra}\n")
        self.write("Cargo.toml", '[workspace]\nresolver = "3"\nmembers = ["app", "entities"]\n')
        shutil.copy(library / "Cargo.lock", directory)
        self.set_source(Source(""))

    def write(self, name: str, text: str) -> None:
        """Writes a file, unless it is unchanged. Cargo rebuilds a crate if a file is newer."""
        path = self.directory / name
        if not path.exists() or path.read_text() != text:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

    def set_source(self, source: Source) -> None:
        self.write("entities/src/lib.rs", source.entities)
        self.write("app/src/lib.rs", source.app)

    def cargo(self, *arguments: str) -> float:
        """Runs Cargo, and returns the CPU seconds of it and its child processes."""
        overrides = ("CARGO_INCREMENTAL", "CARGO_PROFILE_", "CARGO_TARGET_DIR", "RUSTFLAGS")
        env = {name: value for name, value in os.environ.items() if not name.startswith(overrides)}
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(["cargo", "--quiet", *arguments], cwd=self.directory, env=env, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime - before.ru_utime + after.ru_stime - before.ru_stime

    def time_package(self, command: str, package: str) -> float:
        """Returns the CPU seconds that `command` takes for one package alone, from clean."""
        self.cargo("clean", "--package", package)
        return self.cargo(command, "--package", package)

    def time_app(self, command: str, source: Source) -> float:
        self.set_source(source)
        self.cargo(command, "--package", "entities")
        return self.time_package(command, "app")


def measure_case(workspace: Workspace, command: str, case: Case, rounds: int) -> str:
    samples = [
        (workspace.time_app(command, case(False)), workspace.time_app(command, case(True)))
        for _ in range(rounds)
    ]
    plain, ours = (statistics.median(times) for times in zip(*samples, strict=True))
    ratio = statistics.median(ours / plain for plain, ours in samples)
    return f"{ours:6.1f} s, SeaORM alone {plain:5.1f} s, ratio {ratio:.2f}"


def measure_library(workspace: Workspace, command: str, rounds: int) -> str:
    """Times the library's own crate, and SeaORM's for comparison."""
    workspace.set_source(Source(""))
    workspace.cargo(command, "--package", "entities")
    samples = [
        (workspace.time_package(command, "sea-orm"), workspace.time_package(command, "hare-seaorm"))
        for _ in range(rounds)
    ]
    sea_orm, ours = (statistics.median(times) for times in zip(*samples, strict=True))
    ratio = statistics.median(ours / sea_orm for sea_orm, ours in samples)
    return f"{ours:6.1f} s, SeaORM's crate {sea_orm:5.1f} s, ratio {ratio:.2f}"


def main() -> None:
    names = [*CASES, "library"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    parser.add_argument("--only", nargs="+", choices=names, default=names, metavar="CASE")
    parser.add_argument(
        "--commands", nargs="+", choices=["build", "check"], default=["build", "check"]
    )
    parser.add_argument(
        "--library", type=Path, default=ROOT, help="the clone to measure; default: this one"
    )
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error(f"--rounds {arguments.rounds} measures nothing; use 1 or more")
    workspace = Workspace(ROOT / "target/build-time", arguments.library.resolve())
    for name in arguments.only:
        for command in arguments.commands:
            if name == "library":
                result = measure_library(workspace, command, arguments.rounds)
            else:
                result = measure_case(workspace, command, CASES[name], arguments.rounds)
            print(f"{name:<21} cargo {command} {result}", flush=True)


if __name__ == "__main__":
    main()
