import time

from django.core.mail import send_mail
from django.core.management import BaseCommand
from django.db import transaction

from desk.models import Mail


class Command(BaseCommand):
    help = "Sends the mail of the queue."

    def handle(self, **options):
        while True:
            with transaction.atomic():
                batch = list(Mail.objects.select_for_update(skip_locked=True)[:100])
                for mail in batch:
                    send_mail(mail.subject, "", None, [f"{mail.recipient}@example.com"])
                    mail.delete()
            if not batch:
                time.sleep(1)
