"""Finds the library's statements that only tests in `matrix(..)` run on MariaDB or MySQL.

    scripts/soak statements

It runs all tests of both servers with the general query log, which also has the statements of child
processes. It lists each statement that `scripts/test` would miss, with the tests that run it. Some
statements depend on timing, so review the list before you move a backend out of `matrix(..)`.
"""

import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from urllib.parse import urlparse

SERVERS = {
    "mariadb": os.environ.get("HARE_TEST_MARIADB_URL", "mysql://root@127.0.0.1:3306/mysql"),
    "mysql": os.environ.get("HARE_TEST_MYSQL_URL", "mysql://root@127.0.0.1:3384/mysql"),
}
ENTRY = re.compile(r"[\d :.TZ-]*\t+ *(\d+) ([A-Z][a-zA-Z ]+)\t(.*)", re.DOTALL)
VALUE = re.compile(r"'(?:[^'\\]+|\\.|'')*+'|\bhare_test_\w+|\d+")
VALUES = re.compile(r"\?(?:, ?\?)+")
TOKEN = re.compile(r"\w+|\S")
# The library quotes its identifiers, or labels the statement. The tests' own SQL rarely does.
FROM_FIXTURES = "CREATE|DROP|EXPLAIN|LOCK|SET foreign_key_checks|SHOW CREATE|SELECT 'row'"
FROM_LIBRARY = re.compile(rf"(?!{FROM_FIXTURES}).*(`|/\* hare: )", re.DOTALL)


def configure(url, sql):
    server = urlparse(url)
    login = [f"--host={server.hostname}", f"--port={server.port}", f"--user={server.username}"]
    environment = {**os.environ, "MYSQL_PWD": server.password or ""}
    subprocess.run(["mariadb", *login, "--execute", sql], env=environment, check=True)


def entries(log):
    """Yields the session, command and argument of each entry. An argument may span lines."""
    entry = None
    with open(log, encoding="latin-1", newline="\n") as lines:
        for line in lines:
            if start := ENTRY.match(line):
                if entry:
                    yield *entry[:2], "".join(entry[2:]).strip()
                entry = list(start.groups())
            elif entry:
                entry.append(line)
    if entry:
        yield *entry[:2], "".join(entry[2:]).strip()


def entries_of_tests(log):
    """Yields the test, session, command and argument of each entry on a test's database."""
    databases, tests = {}, {}
    for session, command, argument in entries(log):
        if command == "Connect" and (database := re.search(r" on (\S+) using", argument)):
            databases[session] = database[1]
        elif argument.startswith("DO 'case "):
            tests[databases[session]] = argument.removeprefix("DO 'case ").removesuffix("'")
        elif test := tests.get(databases.get(session)):
            yield test, session, command, argument


def shape(sql):
    """Returns a key that ignores a statement's values, and how often it repeats a clause."""
    tokens = TOKEN.findall(VALUES.sub("?", VALUE.sub("?", sql)))
    return frozenset(pairwise(tokens))


def tests_by_statement(log):
    """Returns an example of each of the library's statements, with the tests that run it."""
    tests_by_text = defaultdict(set)
    for test, _, command, sql in entries_of_tests(log):
        if command in ("Prepare", "Query") and FROM_LIBRARY.match(sql):
            tests_by_text[sql].add(test)
    examples, tests = {}, defaultdict(set)
    for sql, names in tests_by_text.items():
        tests[examples.setdefault(shape(sql), sql)] |= names
    return tests


def record(folder):
    """Runs the tests, and leaves a log for each server in `folder`. Returns true if they pass."""
    for name, url in SERVERS.items():
        configure(url, f"SET GLOBAL general_log_file = '{folder / name}', GLOBAL general_log = ON")
    try:
        run = ["cargo", "nextest", "run", "--workspace", "--locked", "--ignore-default-filter"]
        run += ["-E", "test(/::(mariadb|mysql)$/)"]
        environment = {**os.environ, "HARE_TEST_NAME_CASES": "1"}
        return subprocess.run(run, env=environment, check=False).returncode == 0
    finally:
        for url in SERVERS.values():
            configure(url, "SET GLOBAL general_log = OFF, GLOBAL general_log_file = DEFAULT")


def main():
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        folder = Path(name)
        folder.chmod(0o1777)  # the servers may run as other users
        has_passed = record(folder)
        for server in SERVERS:
            statements = tests_by_statement(folder / server)
            missed = 0
            for sql, tests in statements.items():
                if all("::matrix::" in test for test in tests):
                    missed += 1
                    print(sql[:2000], *sorted(tests)[:3], sep="\n    ")
            print(f"{server}: only the matrix runs {missed} of {len(statements)} statements")
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
