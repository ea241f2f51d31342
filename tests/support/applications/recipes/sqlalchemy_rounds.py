import os
import sys

from sqlalchemy import BigInteger, create_engine, make_url, select
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from tenant import with_tenant


class Base(DeclarativeBase):
    id: Mapped[int] = mapped_column(BigInteger, primary_key=True)


class User(Base):
    __tablename__ = "users"
    name: Mapped[str]


class Ticket(Base):
    __tablename__ = "tickets"
    tenant: Mapped[int]
    user_id: Mapped[int]


def work(session):
    user = session.scalars(select(User).filter_by(name=name)).one()
    input("write?\n")
    session.add(Ticket(tenant=tenant, user_id=user.id))
    session.flush()
    input("commit?\n")


url = make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
options = {"prepare_threshold": None} if "unprepared" in sys.argv else {}
engine = create_engine(url, pool_pre_ping=True, connect_args=options)
while name := input("name?\n"):
    with Session(engine) as session, session.begin():
        session.add(User(name=name))
    for tenant in 11, 21:
        with_tenant(engine, tenant, work)
