"""Runs one kind of transaction with psycopg, and prints how long that took with the login, in ms."""

import sys
import time

import psycopg

address, kind, count, *tenants = sys.argv[1:]
WRITE = "insert into visits values (%s)"
READ = "select count(*) from visits where tenant = %s"


def pipeline(db, tenant):
    with db.pipeline():
        for _ in range(5):
            db.execute(WRITE, [tenant])
    db.execute(READ, [tenant]).fetchone()


def pool(db, tenant):
    with db.transaction():
        db.execute("select set_config('meridian.key', %s, true)", [tenant])
        db.execute(READ, [tenant]).fetchone()
        db.execute(WRITE, [tenant])


def signup(db, tenant):
    with db.transaction():
        db.execute("insert into users default values")
    db.execute(READ, [tenant]).fetchone()


since = time.monotonic()
name = "shop" if kind == "pool" else f"shop/{tenants[0]}"
with psycopg.connect(address, dbname=name, autocommit=True, prepare_threshold=None) as db:
    for _ in range(int(count)):
        for tenant in tenants:
            globals()[kind](db, tenant)
    print(1000 * (time.monotonic() - since))
