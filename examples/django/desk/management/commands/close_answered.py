from django.core.management import BaseCommand
from django.db import connection, transaction

from desk.models import AuditEntry, Organization


class Command(BaseCommand):
    help = "Closes the tickets that have a comment. Only one instance runs at a time."

    def handle(self, **options):
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_try_advisory_lock(hashtext('close_answered'))")
            if not cursor.fetchone()[0]:
                return "Another instance is running."
            try:
                return f"Closed: {sum(self.close_in(each) for each in Organization.objects.all())}"
            finally:
                cursor.execute("SELECT pg_advisory_unlock(hashtext('close_answered'))")

    @transaction.atomic
    def close_in(self, organization):
        count = organization.ticket_set.filter(is_open=True, comment__isnull=False).update(is_open=False)
        if count:
            AuditEntry.objects.create(action="closed tickets")
        return count
