from django.contrib import admin

from .models import Membership, Organization, Ticket

admin.site.register([Organization, Membership, Ticket])
