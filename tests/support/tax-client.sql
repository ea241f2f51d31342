begin;
insert into visits values (:tenant);
select count(*) from visits where tenant = :tenant;
commit;
