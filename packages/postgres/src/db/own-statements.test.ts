import { expect, it } from 'vitest'
import { withMarks } from './own-statements.ts'

it.each([
  ['select $1;\n', 'select $1 #'],
  ['begin; select 1; rollback', 'begin #; select 1 #; rollback #'],
  [`select 'a;''b;', "c;""d;"; select 2`, `select 'a;''b;', "c;""d;" #; select 2 #`],
  ["select 1 -- it's; so\n; select ';'", "select 1 -- it's; so\n #; select ';' #"],
  [String.raw`select E'\';'; select 2`, String.raw`select E'\';'; select 2 #`],
  ['do $x$ begin null; end $x$; select 2', 'do $x$ begin null; end $x$ #; select 2 #'],
  ['select $$;$a$;$$, $a$;$$;$a$; select 2', 'select $$;$a$;$$, $a$;$$;$a$ #; select 2 #'],
  ["select a$b$, '$b$;'; select 2", "select a$b$, '$b$;' #; select 2 #"],
  ["select /* ' */ ';'", "select /* ' */ ';' #"],
])('marks %j, and changes no name or constant', (sql, expected) => {
  expect(withMarks(sql)).toBe(expected.replaceAll('#', '/* meridian */'))
})
