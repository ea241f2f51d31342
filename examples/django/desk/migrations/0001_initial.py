import uuid

from django.conf import settings
from django.db import migrations, models


def model(name, *fields, **options):
    key = models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")
    return migrations.CreateModel(name, [("id", key), *fields], options)


def user_key(**options):
    return models.ForeignKey(settings.AUTH_USER_MODEL, models.DO_NOTHING, db_constraint=False, **options)


def on_delete(table, column, action):
    return migrations.RunSQL(
        f"ALTER TABLE {table} ADD FOREIGN KEY ({column}) REFERENCES auth_user"
        f" ON DELETE {action} DEFERRABLE INITIALLY DEFERRED",
        migrations.RunSQL.noop,
    )


class Migration(migrations.Migration):
    initial = True
    dependencies = [migrations.swappable_dependency(settings.AUTH_USER_MODEL)]
    operations = [
        model("Organization", ("name", models.CharField(max_length=100)), ("slug", models.SlugField(unique=True))),
        model(
            "Invitation",
            ("organization", models.ForeignKey("desk.organization", models.CASCADE)),
            ("token", models.UUIDField(unique=True, default=uuid.uuid4)),
        ),
        model(
            "AuditEntry",
            ("user", models.ForeignKey(settings.AUTH_USER_MODEL, models.SET_NULL, null=True)),
            ("action", models.CharField(max_length=100)),
        ),
        model(
            "Membership",
            ("organization", models.ForeignKey("desk.organization", models.CASCADE)),
            ("user", user_key()),
            constraints=[models.UniqueConstraint(fields=("organization", "user"), name="member_once")],
        ),
        model(
            "Ticket",
            ("organization", models.ForeignKey("desk.organization", models.CASCADE)),
            ("author", user_key(null=True)),
            ("title", models.CharField(max_length=200)),
            ("is_open", models.BooleanField(default=True)),
        ),
        model(
            "Comment",
            ("ticket", models.ForeignKey("desk.ticket", models.CASCADE)),
            ("author", user_key()),
            ("text", models.TextField()),
        ),
        model("Mail", ("recipient", models.CharField(max_length=150)), ("subject", models.TextField())),
        on_delete("desk_membership", "user_id", "CASCADE"),
        on_delete("desk_ticket", "author_id", "SET NULL"),
        on_delete("desk_comment", "author_id", "CASCADE"),
    ]
