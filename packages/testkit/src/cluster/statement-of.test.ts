import { expect, it } from 'vitest'
import { statementOf } from './statement-of.ts'

it.each([
  ['Q\0\0\0\nBEGIN\0', 'BEGIN'],
  ['P\0\0\0(s1\0select "owner" from "seat" where id = $1\0', 'select "seat"'],
  ["Q\0\0\0(update users set password = 'hunter2'\0", 'update users'],
  ["Q\0\0\0(alter role ann password 'from hunter2'\0", 'alter'],
  ['Q\0\0\0(select $$from hunter2$$\0', 'select'],
  ['B\0\0\0(\0s1\0select hunter2', 'execute'],
  ['p\0\0\0(select hunter2\0', undefined],
  ['*2\r\n$4\r\nAUTH\r\n$14\r\nupdate hunter2\r\n', 'AUTH'],
  ['DELETE /?token=hunter2 HTTP/1.1\r\n', undefined],
])(
  "statementOf extracts a database command's name from its wire bytes, without revealing its arguments: %j",
  (bytes, name) => {
    expect([statementOf(bytes), statementOf(Buffer.from(bytes))]).toEqual([name, name])
  },
)
