import os

import django
from django.conf import settings
from psycopg.conninfo import conninfo_to_dict

url = conninfo_to_dict(os.environ["DATABASE_URL"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": url.pop("dbname"), "OPTIONS": url}
settings.configure(DATABASES={"default": database})
django.setup()

from django.db import models
from django_tenant import with_tenant


class User(models.Model):
    name = models.TextField()

    class Meta:
        app_label, db_table = "shop", "users"


class Ticket(models.Model):
    tenant = models.BigIntegerField()
    user = models.ForeignKey(User, models.CASCADE)

    class Meta:
        app_label, db_table = "shop", "tickets"


def view(name, organization_id):
    user = User.objects.get(name=name)
    input("write?\n")
    Ticket.objects.create(tenant=organization_id, user=user)
    input("commit?\n")


while name := input("name?\n"):
    User.objects.create(name=name)
    for tenant in 11, 21:
        with_tenant(tenant, lambda: view(name, tenant))
