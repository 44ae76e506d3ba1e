/**
 * The log port as one JSON object per line on a stream, stderr by default: `{"time","level","event",...fields}`.
 *
 * Lines are written whole, so that lines of several processes on one terminal do not mix. A line that stderr
 * does not take is dropped and counted (log-output.ts). Reserved names win over fields of the same name.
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
  /** Where lines go. */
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

/** A log that writes JSON lines. */
export function createJsonLog(options: JsonLogOptions): Log {
  const { level, fields = {} } = options
  const writeStderr = (line: string): void => {
    stderr ??= new LogOutput(process.stderr, (lines) => droppedNotice(fields, lines))
    stderr.write(line)
  }
  return create(logLevels.indexOf(level), fields, options.write ?? writeStderr)
}
