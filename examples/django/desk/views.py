from django.contrib.auth import login, logout
from django.contrib.auth.decorators import login_required
from django.contrib.auth.forms import UserCreationForm
from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.forms import modelform_factory
from django.shortcuts import get_object_or_404, redirect, render
from django.utils.text import slugify
from django.views.decorators.http import require_POST

from .models import AuditEntry, Comment, Invitation, Mail, Organization, Ticket


def form_of(model, field, request):
    return modelform_factory(model, fields=[field])(request.POST or None)


def organizations_of(request):
    return Organization.objects.filter(membership__user=request.user)


@transaction.atomic
def sign_up(request, token=None):
    form = UserCreationForm(request.POST or None)
    if form.is_valid():
        user = form.save()
        if token:
            invitation = get_object_or_404(Invitation.objects.select_for_update(), token=token)
            invitation.organization.membership_set.create(user=user)
            invitation.delete()
        AuditEntry.objects.create(user=user, action="signed up")
        login(request, user)
        return redirect("organizations")
    return render(request, "desk/form.html", {"title": "Sign up", "form": form})


@login_required
@require_POST
def delete_account(request):
    request.user.delete()
    logout(request)
    return redirect("login")


@login_required
def organizations(request):
    form = form_of(Organization, "name", request)
    if form.is_valid():
        form.instance.slug = slugify(form.instance.name)[:50] or "desk"
        try:
            with transaction.atomic():
                organization = form.save()
                organization.membership_set.create(user=request.user)
                AuditEntry.objects.create(user=request.user, action="founded an organization")
            return redirect("tickets", organization.slug)
        except IntegrityError:
            form.add_error("name", "This name is taken.")
    context = {"title": "Organizations", "form": form, "organizations": organizations_of(request)}
    return render(request, "desk/organizations.html", context)


@login_required
@require_POST
def members(request, slug):
    organization = get_object_or_404(organizations_of(request), slug=slug)
    organization.membership_set.get_or_create(user=get_object_or_404(User, username=request.POST.get("username")))
    return redirect("tickets", slug)


@login_required
@require_POST
@transaction.atomic
def invite(request, slug):
    get_object_or_404(organizations_of(request), slug=slug).invitation_set.create()
    AuditEntry.objects.create(user=request.user, action="invited a user")
    return redirect("tickets", slug)


@login_required
def tickets(request, slug):
    organization = get_object_or_404(organizations_of(request), slug=slug)
    form = form_of(Ticket, "title", request)
    if form.is_valid():
        ticket = organization.ticket_set.create(author=request.user, **form.cleaned_data)
        Mail.objects.create(recipient=request.user.username, subject=f"Received: {ticket.title}")
        return redirect("ticket", slug, ticket.id)
    return render(request, "desk/tickets.html", {"title": organization.name, "form": form, "organization": organization})


@login_required
def ticket(request, slug, ticket_id):
    organization = get_object_or_404(organizations_of(request), slug=slug)
    ticket = get_object_or_404(organization.ticket_set, id=ticket_id)
    form = form_of(Comment, "text", request)
    if form.is_valid():
        ticket.comment_set.create(author=request.user, **form.cleaned_data)
        return redirect("ticket", slug, ticket_id)
    comments = ticket.comment_set.select_related("author")
    return render(request, "desk/ticket.html", {"title": ticket.title, "form": form, "comments": comments})
