"""Takes the applications out of the pages, builds them, and sees each of them deliver.

A block of a page belongs to an application if the comment above it says so: `<!-- run: new -->` is run in its folder, and
`<!-- file: new/src/main.rs -->` is that file. Blocks run exactly as written, with `HARE` set to a
clone. `<!-- run: git -->` replaces the path dependencies of `new`, and `<!-- run: cli -->` installs `hare-outbox`.
"""

import asyncio
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import uuid
from pathlib import Path
from urllib.parse import urlparse

import aio_pika
import confluent_kafka
from confluent_kafka.admin import AdminClient, NewTopic

ROOT = Path(__file__).resolve().parents[2]
HOME = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "newcomer"
APPLICATIONS = HOME / "applications"
CRATES = ["hare-seaorm-derive", "hare-seaorm", "hare-seaorm-migration"]
NAME = f"hare_newcomer_{uuid.uuid4().hex[:8]}"
LIMIT = 60

POSTGRES = os.environ.get("HARE_TEST_POSTGRES_URL", "postgres://postgres@127.0.0.1:5432/postgres")
MARIADB = os.environ.get("HARE_TEST_MARIADB_URL", "mysql://root@127.0.0.1:3306/mysql")
RABBITMQ = os.environ.get("HARE_TEST_RABBITMQ_URL", "amqp://guest:guest@127.0.0.1:5672/%2f")
KAFKA = os.environ.get("HARE_TEST_KAFKA_URL", "kafka://127.0.0.1:9092").removeprefix("kafka://")


def run(*command, cwd=ROOT, **variables):
    print("+", *command, flush=True)
    subprocess.run([str(part) for part in command], cwd=cwd, check=True, env={**os.environ, **variables})


def blocks():
    """Kind, application or file, and text of every block that belongs to an application, in the order of the pages."""
    marked = re.compile(r"<!-- (run|file): (\S+) -->\n```\w+\n(.*?)```", re.DOTALL)
    for page in [ROOT / "README.md", *sorted((ROOT / "docs/reference").glob("*.md"))]:
        yield from marked.findall(page.read_text())


def packaged():
    """The crates as they would be published, unpacked."""
    packages = [part for crate in CRATES for part in ("-p", crate)]
    shutil.rmtree(HOME / "package", ignore_errors=True)  # it can hold an earlier version
    run("cargo", "package", "--quiet", "--no-verify", "--allow-dirty", "--target-dir", HOME / "package", *packages)
    folder = HOME / "packages"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for crate in (HOME / "package/package").glob("*.crate"):
        # `-m` resets the modification times, or Cargo would skip the rebuild.
        run("tar", "-xzmf", crate, "-C", folder)
    crates = {crate: next(folder.glob(f"{crate}-[0-9]*")) for crate in CRATES}
    # One lock file cannot hold these and the clone's crates under the same version.
    for path in crates.values():
        manifest = path / "Cargo.toml"
        manifest.write_text(re.sub(r'(?m)^(version = "[^"]+)', r"\1+packaged", manifest.read_text(), count=1))
    return crates


def repository():
    """Returns the path of a git repository that holds the current working tree."""
    folder = HOME / "repository"
    shutil.rmtree(folder, ignore_errors=True)
    for path in subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, check=True, capture_output=True).stdout.decode().split("\0"):
        if path and (ROOT / path).exists():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, folder / path)
    identity = ["-c", "user.name=newcomer", "-c", "user.email=newcomer@localhost", "-c", "commit.gpgsign=false"]
    for arguments in (["init", "--quiet"], ["add", "--all", "--force"], [*identity, "commit", "--quiet", "--message", "As it is"]):
        run("git", *arguments, cwd=folder)
    return folder


def prepare(crates, clone, database):
    """Creates the applications from their commands and files. `newest` uses the packaged crates, the others the clone.

    One workspace: nothing is built twice.
    """
    workspace(["existing", "newest"], crates)
    # The generated application exists, too: with its crates, and without entities.
    run("cargo", "new", "--quiet", "--vcs", "none", "generated", cwd=APPLICATIONS)
    for added in (
        ["--path", clone / "hare-seaorm", "--features", "runtime-tokio,sqlx-postgres,kafka"],
        ["--path", clone / "hare-seaorm-migration"],
        ["sea-orm@2", "--features", "runtime-tokio,sqlx-postgres"],
        ["sea-orm-migration@2", "--features", "runtime-tokio,sqlx-postgres"],
        ["tokio", "--features", "full"],
    ):
        run("cargo", "add", "--quiet", *added, cwd=APPLICATIONS / "generated")
    run("bash", "-ec", commands("new"), cwd=APPLICATIONS, HARE=str(clone))
    for kind, place, text in blocks():
        if kind == "file":
            file = APPLICATIONS / place.replace("new/", "library/", 1)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        elif place not in ("new", "git", "cli"):
            run("bash", "-ec", text, cwd=APPLICATIONS / place, HARE=str(clone), DATABASE_URL=database)


def commands(name):
    """Returns the text of the only block marked `<!-- run: NAME -->`."""
    [text] = [text for kind, place, text in blocks() if (kind, place) == ("run", name)]
    return text


def readme():
    """Builds and runs the README's example twice: from the packaged crates, and from a git URL.

    It uses the workspace's lock file, profiles and target directory, so that only the
    dependencies whose features differ are compiled again.
    """
    target = HOME.parent
    files = {place: text for kind, place, text in blocks() if kind == "file"}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        packages = folder / "packages"
        for crate, path in packaged().items():
            shutil.copytree(path, packages / crate)
        applications = folder / "applications"
        applications.mkdir()
        patch = f'hare-seaorm-derive = {{ path = "{packages / "hare-seaorm-derive"}" }}'
        profiles = "[profile." + (ROOT / "Cargo.toml").read_text().split("\n[profile.", 1)[1]
        (applications / "Cargo.toml").write_text(f'[workspace]\nresolver = "3"\n\n[patch.crates-io]\n{patch}\n\n{profiles}')
        shutil.copy(ROOT / "Cargo.lock", applications)

        run("bash", "-ec", commands("new"), cwd=applications, HARE=str(packages))
        create, *others = (line for line in commands("new").splitlines(True) if "--path" not in line)
        from_git = create.replace("library", "from-git") + commands("git") + "".join(others)
        run("bash", "-ec", from_git, cwd=applications, HARE=str(repository()))
        for application in ("library", "from-git"):
            for path in ("src/loan.rs", "src/main.rs"):
                (applications / application / path).write_text(files[f"new/{path}"])
        run("cargo", "build", "--workspace", cwd=applications, CARGO_TARGET_DIR=str(target))
    for application in ("library", "from-git"):
        readme_example_delivers(target / "debug" / application)


def cli_installs(clone, database):
    """Installs `hare-outbox` and checks a migrated database with it."""
    root = HOME / "cli"
    shutil.rmtree(root, ignore_errors=True)
    # With the applications' flags, so that their dependencies are reused where the versions agree.
    run("bash", "-ec", commands("cli"), cwd=HOME, HARE=str(clone), CARGO_INSTALL_ROOT=str(root), RUSTFLAGS="-D warnings")
    run(root / "bin/hare-outbox", "check", DATABASE_URL=database)


def newest():
    """Tests the application with the newest version of everything, alone, with the library as it is here."""
    workspace(["newest"], {crate: ROOT / crate for crate in CRATES})
    run("cargo", "test", cwd=APPLICATIONS)


def workspace(members, crates):
    """Begins anew, with these applications of this folder, `newest` among them."""
    shutil.rmtree(APPLICATIONS, ignore_errors=True)
    for member in members:
        shutil.copytree(ROOT / "tests/newcomer" / member, APPLICATIONS / member)
    source = (ROOT / "tests/databases/writing_methods.rs").read_text()
    source = source.replace("#[hare_seaorm_tests::needs_services]\n", "")
    (APPLICATIONS / "newest/tests/writing_methods.rs").write_text(source)
    patches = "".join(f'{crate} = {{ path = "{path}" }}\n' for crate, path in crates.items())
    names = ", ".join(f'"{member}"' for member in members)
    (APPLICATIONS / "Cargo.toml").write_text(
        f'[workspace]\nresolver = "3"\nmembers = [{names}]\n\n[profile.dev]\ndebug = false\n\n[patch.crates-io]\n{patches}'
    )


class Program:
    """A program under way, and the lines that it prints."""

    def __init__(self, *command, **variables):
        self.process = subprocess.Popen(
            [str(part) for part in command], env={**os.environ, **variables}, stdout=subprocess.PIPE, text=True, cwd=HOME
        )

    def line(self, beginning):
        timer = threading.Timer(LIMIT, self.process.kill)
        timer.start()
        for line in self.process.stdout:
            print("  ", line, end="", flush=True)
            if line.startswith(beginning):
                timer.cancel()
                return
        sys.exit(f"{self.process.args}: it did not print {beginning!r} within {LIMIT} s")

    def stop(self):
        self.process.send_signal(signal.SIGINT)
        if self.process.wait(LIMIT) != 0:
            sys.exit(f"{self.process.args}: it did not end well")


def program(name):
    return HOME / "target/debug" / name


def readme_example_delivers(path):
    """Runs a build of the README's example. Its topics start with the name of its package."""
    (HOME / "library.db").unlink(missing_ok=True)
    library = Program(path)
    library.line(f"{path.name}.loan.inserted {{")
    library.line(f"{path.name}.loan.updated {{")
    if library.process.wait(LIMIT) != 0:
        sys.exit(f"{path}: the README's example failed")


def new_delivers():
    readme_example_delivers(program("library"))

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
    script = ROOT / "examples/receivers/python/from_webhook.py"
    receiver = Program(sys.executable, "-B", script, DATABASE=":memory:", PORT=str(port), WEBHOOK_SECRET=secret)
    sender = Program(program("webhook"), WEBHOOK_URL=f"http://127.0.0.1:{port}/", WEBHOOK_SECRET=secret)
    receiver.line("loan 7 is overdue")
    sender.stop()
    receiver.process.kill()


def generated_delivers(database):
    admin = AdminClient({"bootstrap.servers": KAFKA})
    if "shop" not in admin.list_topics(timeout=LIMIT).topics:
        admin.create_topics([NewTopic("shop", 1, 1)])["shop"].result(LIMIT)
    consumer = confluent_kafka.Consumer({"bootstrap.servers": KAFKA, "group.id": NAME, "auto.offset.reset": "earliest"})
    consumer.list_topics("shop", LIMIT)
    end = consumer.get_watermark_offsets(confluent_kafka.TopicPartition("shop", 0), LIMIT)[1]
    consumer.assign([confluent_kafka.TopicPartition("shop", 0, end)])
    shop = Program(program("generated"), DATABASE_URL=database, KAFKA_BROKERS=KAFKA)
    message = consumer.poll(LIMIT)
    if message is None or b'"name":"Tea"' not in (message.value() or b""):
        sys.exit(f"Kafka did not get the event: {message and (message.error() or message.value())}")
    shop.stop()
    consumer.close()


async def existing_delivers(database):
    connection = await aio_pika.connect(RABBITMQ)
    channel = await connection.channel()
    exchange = await channel.declare_exchange("library", aio_pika.ExchangeType.TOPIC, auto_delete=True)
    queue = await channel.declare_queue(exclusive=True)
    await queue.bind(exchange, "library.loan.*")
    arrived = asyncio.get_running_loop().create_future()
    await queue.consume(arrived.set_result, no_ack=True)
    library = Program(program("existing"), DATABASE_URL=database, RABBITMQ_URL=RABBITMQ)
    await asyncio.to_thread(library.line, "loan 1 is open")
    message = await asyncio.wait_for(arrived, LIMIT)
    if message.routing_key != "library.loan.inserted":
        sys.exit(f"RabbitMQ got {message.routing_key}")
    library.stop()
    await connection.close()


def mariadb(sql):
    url = urlparse(MARIADB)
    login = ["--host", url.hostname, "--port", url.port or 3306, "--user", url.username, f"--password={url.password or ''}"]
    run("mariadb", *login, "--execute", sql)


def main():
    HOME.mkdir(parents=True, exist_ok=True)
    postgres, maria = (url.rsplit("/", 1)[0] + f"/{NAME}" for url in (POSTGRES, MARIADB))
    os.environ.update(CARGO_TARGET_DIR=str(HOME / "target"), CARGO_INCREMENTAL="0", CARGO_PROFILE_DEV_DEBUG="false")
    if "--readme" in sys.argv:
        return readme()
    if "--newest" in sys.argv:
        return newest()
    tools = HOME / "tools"
    if not (tools / "bin/sea-orm-cli").exists():
        run("cargo", "install", "--quiet", "--debug", "--root", tools, "sea-orm-cli@^2", "--no-default-features",
            "--features", "cli,codegen,runtime-tokio,sqlx-postgres")  # fmt: skip
    os.environ["PATH"] = f"{tools / 'bin'}:{os.environ['PATH']}"
    run("psql", "-qc", f"CREATE DATABASE {NAME}", POSTGRES)
    mariadb(f"CREATE DATABASE {NAME} CHARACTER SET utf8mb4")
    try:
        schema = next(text for _, place, text in blocks() if place == "generated/schema.sql")
        run("psql", "-qc", schema, postgres)
        clone = repository()
        prepare(packaged(), clone, postgres)
        # Without `--all-targets`, the tests' dependencies would rebuild the library.
        build = ["cargo", "build", "--workspace", "--all-targets"]
        run(*build, cwd=APPLICATIONS, RUSTFLAGS="-D warnings")
        # Of the whole workspace, or they would be built with other features.
        run("cargo", "test", "--workspace", "--test", "*", cwd=APPLICATIONS, RUSTFLAGS="-D warnings")
        new_delivers()
        generated_delivers(postgres)
        asyncio.run(existing_delivers(maria))
        cli_installs(clone, maria)
    finally:
        run("psql", "-qc", f"DROP DATABASE {NAME} WITH (FORCE)", POSTGRES)
        mariadb(f"DROP DATABASE {NAME}")


if __name__ == "__main__":
    main()
