/**
 * The log port as JSON lines: `{"time","level","event",...fields}`. Reserved names override fields of the same name.
 * Each line is one write, so lines of several processes do not mix. Unwritable lines are dropped (log-output.ts).
 */

import type { Log, LogFields } from '../../ports/log.ts'
import { LogOutput } from './log-output.ts'

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof logLevels)[number]

export interface JsonLogOptions {
  /** Events below this level are dropped. */
  readonly level: LogLevel
  /** Fields of every event, for example the node's id. */
  readonly fields?: LogFields
  /** Default: stderr. */
  readonly write?: (line: string) => void
}

/** Shared by all logs of the process, as stderr is. */
let stderr: LogOutput | undefined

function droppedNotice(fields: LogFields, lines: number): string {
  let notice = ''
  const log = create(0, fields, (line) => {
    notice = line
  })
  log.warn('log lines were dropped', { lines })
  return notice
}

/** Lines that this process could not write to stderr. */
export function droppedLogLines(): number {
  return stderr?.dropped ?? 0
}

function create(threshold: number, fields: LogFields, write: (line: string) => void): Log {
  function emit(level: LogLevel, event: string, more: LogFields | undefined): void {
    if (logLevels.indexOf(level) < threshold) return
    const own = { time: new Date().toISOString(), level, event }
    write(`${JSON.stringify({ ...own, ...fields, ...more, ...own })}\n`)
  }
  return {
    debug: (event, more) => emit('debug', event, more),
    info: (event, more) => emit('info', event, more),
    warn: (event, more) => emit('warn', event, more),
    error: (event, more) => emit('error', event, more),
    with: (more) => create(threshold, { ...fields, ...more }, write),
  }
}

export function createJsonLog(options: JsonLogOptions): Log {
  const { level, fields = {} } = options
  const writeStderr = (line: string): void => {
    stderr ??= new LogOutput(process.stderr, (lines) => droppedNotice(fields, lines))
    stderr.write(line)
  }
  return create(logLevels.indexOf(level), fields, options.write ?? writeStderr)
}
