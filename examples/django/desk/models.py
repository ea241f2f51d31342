from django.conf import settings
from django.db import models


class Organization(models.Model):
    name = models.CharField(max_length=100)

    def __str__(self):
        return self.name


class Membership(models.Model):
    organization = models.ForeignKey(Organization, models.CASCADE)
    user = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization", "user"], name="member_once")]


class Mail(models.Model):
    """The job queue: mail that the worker has yet to send."""

    recipient = models.CharField(max_length=150)
    subject = models.TextField()


class Comment(models.Model):
    ticket = models.ForeignKey("Ticket", models.CASCADE)
    author = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)
    text = models.TextField()


class Ticket(models.Model):
    organization = models.ForeignKey(Organization, models.CASCADE)
    author = models.ForeignKey(settings.AUTH_USER_MODEL, models.SET_NULL, null=True)
    title = models.CharField(max_length=200)
