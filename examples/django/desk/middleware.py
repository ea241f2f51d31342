from django.db import OperationalError, connection, transaction
from django.utils.deprecation import MiddlewareMixin


class TenantMiddleware(MiddlewareMixin):
    """Runs a view of an organization in one transaction at its owner. List it last."""

    def process_view(self, request, view, args, kwargs):
        if "organization_id" not in kwargs:
            return None
        for tries_left in reversed(range(5)):
            try:
                with transaction.atomic(), connection.cursor() as cursor:
                    cursor.execute("SELECT set_config('meridian.key', %s, true)", [str(kwargs["organization_id"])])
                    return view(request, *args, **kwargs)
            except OperationalError as error:
                if getattr(error.__cause__, "sqlstate", None) != "40001" or not tries_left:
                    raise
