"""Runs the scripts that ORMs generate, here and in Python's SQLite."""

import io
import sqlite3
from pathlib import Path

import django
import pytest
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from django.conf import settings
from django.db import connection, models

START = """
CREATE TABLE team (id INTEGER PRIMARY KEY, tier TEXT);
CREATE TABLE seat (id INTEGER PRIMARY KEY, team_id REFERENCES team (id) ON DELETE CASCADE);
CREATE TABLE note (team_id REFERENCES team (id) ON DELETE SET NULL, scan BLOB, weight REAL);
INSERT INTO team VALUES (1, 'free'), (2, 'it''s; paid');
INSERT INTO seat VALUES (1, 1), (2, 1), (3, 2);
INSERT INTO note VALUES (2, x'00ff', 0.1);
"""


def of_alembic():
    script = io.StringIO()
    context = MigrationContext.configure(dialect_name="sqlite", opts={"as_sql": True, "output_buffer": script})
    team = sa.Table("team", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("tier", sa.Text))
    with Operations(context).batch_alter_table("team", copy_from=team) as batch:
        batch.alter_column("tier", nullable=False)
    return script.getvalue()


def of_django():
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()

    class Team(models.Model):
        tier = models.TextField(null=True)

        class Meta:
            app_label, db_table = "shop", "team"

    required = models.TextField(default="free", db_index=True)
    required.set_attributes_from_name("tier")
    with connection.schema_editor(collect_sql=True) as editor:
        editor.alter_field(Team, Team._meta.get_field("tier"), required)
    # As `sqlmigrate` prints it.
    return "\n".join(["BEGIN;", *editor.collected_sql, "COMMIT;"])


def of_drizzle():
    return Path(__file__).with_name("drizzle.sql").read_text("utf-8")


def dump_of_backup(sh):
    sh("rm -f backup.db; conclave room sql backup $ROOM d backup.db")
    return list(sqlite3.connect(sh.folder / "backup.db").iterdump())


class TestMigrations:
    @pytest.mark.parametrize("generate", [of_alembic, of_django, of_drizzle])
    def test_script_and_its_dump_leave_the_rows_that_sqlite_leaves(self, served, room, generate):
        script, stock = generate(), sqlite3.connect(":memory:")
        assert "DROP TABLE" in script
        stock.executescript(START + script)
        expected = list(stock.iterdump())
        database = room.database("d", create=True)
        database.execute(START)
        database.execute(script)
        assert dump_of_backup(served.sh) == expected
        # The shell's `.dump` starts with the pragma, and Python's does not.
        for start in ["PRAGMA foreign_keys=OFF;", ""]:
            (served.sh.folder / "dump.sql").write_text("\n".join([start, *expected]), "utf-8")
            served.sh("conclave room sql create $ROOM d --replace --from dump.sql")
            assert dump_of_backup(served.sh) == expected
