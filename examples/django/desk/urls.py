from django.contrib import admin
from django.contrib.auth.views import LoginView, LogoutView
from django.urls import path

from . import views

urlpatterns = [
    path("", views.organizations, name="organizations"),
    path("signup/", views.sign_up, name="signup"),
    path("login/", LoginView.as_view(template_name="desk/form.html", extra_context={"title": "Log in"}), name="login"),
    path("logout/", LogoutView.as_view(), name="logout"),
    path("admin/", admin.site.urls),
    path("<int:organization_id>/", views.tickets, name="tickets"),
    path("<int:organization_id>/members/", views.members, name="members"),
    path("<int:organization_id>/<int:ticket_id>/", views.ticket, name="ticket"),
]
