import uuid

from django.conf import settings
from django.db import models


def user_key(**options):
    """The database acts on the deletion of a user, not Django. The first migration has the constraints."""
    return models.ForeignKey(settings.AUTH_USER_MODEL, models.DO_NOTHING, db_constraint=False, **options)


class Organization(models.Model):
    name = models.CharField(max_length=100)
    slug = models.SlugField(unique=True)

    def __str__(self):
        return self.name


class Membership(models.Model):
    organization = models.ForeignKey(Organization, models.CASCADE)
    user = user_key()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization", "user"], name="member_once")]


class Invitation(models.Model):
    """Whoever signs up with the token becomes a member."""

    organization = models.ForeignKey(Organization, models.CASCADE)
    token = models.UUIDField(unique=True, default=uuid.uuid4)


class AuditEntry(models.Model):
    """One log for all organizations."""

    user = models.ForeignKey(settings.AUTH_USER_MODEL, models.SET_NULL, null=True)
    action = models.CharField(max_length=100)


class Mail(models.Model):
    """The job queue: mail that the worker has yet to send."""

    recipient = models.CharField(max_length=150)
    subject = models.TextField()


class Comment(models.Model):
    ticket = models.ForeignKey("Ticket", models.CASCADE)
    author = user_key()
    text = models.TextField()


class Ticket(models.Model):
    organization = models.ForeignKey(Organization, models.CASCADE)
    author = user_key(null=True)
    title = models.CharField(max_length=200)
    is_open = models.BooleanField(default=True)
