/**
 * Structured events. Levels: `error` needs an operator, `warn` is a problem that was handled, `info` is a state change
 * for a timeline, `debug` is the rest. An event is a short lower-case phrase; facts go in fields.
 */
export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>

export interface Log {
  debug(event: string, fields?: LogFields): void
  info(event: string, fields?: LogFields): void
  warn(event: string, fields?: LogFields): void
  error(event: string, fields?: LogFields): void
  /** A log whose every event carries `fields` too. */
  with(fields: LogFields): Log
}
