"""psycopg or asyncpg as a shell: see recipes.ts."""

import asyncio
import ssl
import sys

import asyncpg
import psycopg

driver, port, database, options, certificate = sys.argv[1:]
orders = (line.rstrip("\n").split("\t") for line in sys.stdin)


def with_psycopg() -> None:
    address = f"host=127.0.0.1 port={port} user=app dbname={database} options='{options}'"
    with psycopg.connect(address, sslmode="verify-full", sslrootcert=certificate, autocommit=True) as db:
        for order, *values in orders:
            answer = ""
            try:
                if order == "begin":
                    db.autocommit = False
                elif order in ("commit", "rollback"):
                    try:
                        getattr(db, order)()
                    finally:
                        db.autocommit = True
                elif order != "lend":
                    rows = db.execute(order.replace("$1", "%s"), values)
                    answer = rows.fetchone()[0] if rows.description else ""
            except psycopg.Error as error:
                answer = error.sqlstate or repr(error)
            print(answer, flush=True)


async def with_asyncpg() -> None:
    async with asyncpg.create_pool(
        host="127.0.0.1",
        port=port,
        user="app",
        database=database,
        server_settings={"options": options},
        ssl=ssl.create_default_context(cafile=certificate),
        min_size=1,
        max_size=1,
    ) as pool:
        db = await pool.acquire()
        for order, *values in orders:
            answer = ""
            try:
                if order == "lend":
                    await pool.release(db)
                    db = await pool.acquire()
                elif order == "begin":
                    transaction = db.transaction()
                    await transaction.start()
                elif order in ("commit", "rollback"):
                    await getattr(transaction, order)()
                else:
                    answer = await db.fetchval(order, *values) or ""
            except asyncpg.PostgresError as error:
                answer = error.sqlstate
            print(answer, flush=True)
        await pool.release(db)


if driver == "psycopg":
    with_psycopg()
else:
    asyncio.run(with_asyncpg())
