from django.contrib.auth import login
from django.contrib.auth.decorators import login_required
from django.contrib.auth.forms import UserCreationForm
from django.contrib.auth.models import User
from django.db import transaction
from django.forms import modelform_factory
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_POST

from .models import Comment, Mail, Organization, Ticket


def form_of(model, field, request):
    return modelform_factory(model, fields=[field])(request.POST or None)


def organizations_of(request):
    return Organization.objects.filter(membership__user=request.user)


def sign_up(request):
    form = UserCreationForm(request.POST or None)
    if form.is_valid():
        login(request, form.save())
        return redirect("organizations")
    return render(request, "desk/form.html", {"title": "Sign up", "form": form})


@login_required
def organizations(request):
    form = form_of(Organization, "name", request)
    if form.is_valid():
        with transaction.atomic():
            organization = form.save()
            organization.membership_set.create(user=request.user)
        return redirect("tickets", organization.id)
    context = {"title": "Organizations", "form": form, "organizations": organizations_of(request)}
    return render(request, "desk/organizations.html", context)


@login_required
@require_POST
def members(request, organization_id):
    organization = get_object_or_404(organizations_of(request), id=organization_id)
    organization.membership_set.get_or_create(user=get_object_or_404(User, username=request.POST.get("username")))
    return redirect("tickets", organization_id)


@login_required
def tickets(request, organization_id):
    organization = get_object_or_404(organizations_of(request), id=organization_id)
    form = form_of(Ticket, "title", request)
    if form.is_valid():
        ticket = organization.ticket_set.create(author=request.user, **form.cleaned_data)
        Mail.objects.create(recipient=request.user.username, subject=f"Received: {ticket.title}")
        return redirect("ticket", organization_id, ticket.id)
    return render(request, "desk/tickets.html", {"title": organization.name, "form": form, "organization": organization})


@login_required
def ticket(request, organization_id, ticket_id):
    organization = get_object_or_404(organizations_of(request), id=organization_id)
    ticket = get_object_or_404(organization.ticket_set, id=ticket_id)
    form = form_of(Comment, "text", request)
    if form.is_valid():
        ticket.comment_set.create(author=request.user, **form.cleaned_data)
        return redirect("ticket", organization_id, ticket_id)
    comments = ticket.comment_set.select_related("author")
    return render(request, "desk/ticket.html", {"title": ticket.title, "form": form, "comments": comments})
