from django.contrib import admin
from django.contrib.auth.views import LoginView, LogoutView
from django.urls import path

from . import views

urlpatterns = [
    path("", views.organizations, name="organizations"),
    path("signup/", views.sign_up, name="signup"),
    path("signup/<uuid:token>/", views.sign_up, name="signup"),
    path("leave/", views.delete_account, name="leave"),
    path("login/", LoginView.as_view(template_name="desk/form.html", extra_context={"title": "Log in"}), name="login"),
    path("logout/", LogoutView.as_view(), name="logout"),
    path("admin/", admin.site.urls),
    path("o/<slug:slug>/", views.tickets, name="tickets"),
    path("o/<slug:slug>/members/", views.members, name="members"),
    path("o/<slug:slug>/invite/", views.invite, name="invite"),
    path("o/<slug:slug>/<int:ticket_id>/", views.ticket, name="ticket"),
]
