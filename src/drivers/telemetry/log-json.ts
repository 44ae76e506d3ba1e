/**
 * The log port as JSON lines: `{"time","level","event",...fields}`. Reserved names override fields of the same name.
 * Each line is one write, so lines of several processes do not mix. Unwritable lines are dropped (log-output.ts).
 */

import { fstatSync } from 'node:fs'
import { withLastResult } from '../../base/memo/last-result.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import { BackgroundFile } from './background-file.ts'
import { backlogMax, LogOutput } from './log-output.ts'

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
let background: BackgroundFile | undefined
/** Other destinations, by the field `by`. */
const redirected = new Map<unknown, (text: string) => void>()
const redirectedFiles = new Map<string, number>()
let droppedRedirected = 0

/** For nodes that share a process: the lines of the node `by` go to `write` instead of stderr. A line is dropped if it throws. */
export function redirectLog(by: string, write: (text: string) => void): void {
  redirected.set(by, write)
}

/** Like `redirectLog`. A hung drive blocks only the log. */
export function redirectLogToFile(by: string, fd: number): void {
  redirectedFiles.set(by, fd)
  const file = new BackgroundFile(fd)
  redirectLog(by, (text) => {
    const drop = (): void => void (droppedRedirected += text.split('\n').length - 1)
    if (file.writableLength >= backlogMax) drop()
    else file.write(text, (error) => error && drop())
  })
}

/** The descriptor that `redirectLogToFile` got, for a child that writes to the same log. */
export function logFileOf(by: string): number | undefined {
  return redirectedFiles.get(by)
}

/** Keeps a log file on a hung drive from blocking the process. The returned function flushes the log and ends that. */
export function logInBackground(): (() => Promise<void>) | undefined {
  if (!fstatSync(process.stderr.fd).isFile()) return undefined
  const file = new BackgroundFile(process.stderr.fd)
  const use = (stream: BackgroundFile | undefined): void => {
    droppedRedirected += stderr?.dropped ?? 0
    stderr = undefined
    background = stream
  }
  use(file)
  return () => file.flush().then(() => use(undefined))
}

function droppedNotice(fields: LogFields, lines: number): string {
  let notice = ''
  const log = create(0, fields, (line) => {
    notice = line
  })
  log.warn('log lines were dropped', { lines })
  return notice
}

/** Lines that this process could not write. */
export function droppedLogLines(): number {
  return (stderr?.dropped ?? 0) + droppedRedirected
}

const isoSecond = withLastResult((second: number) => new Date(second * 1000).toISOString().slice(0, -4))

function isoNow(): string {
  const nowMs = Date.now()
  return `${isoSecond(Math.floor(nowMs / 1000))}${String(nowMs % 1000).padStart(3, '0')}Z`
}

/** The JSON of `fields` without its braces, and with a comma before each member. */
function membersOf(fields: LogFields): string {
  const json = JSON.stringify(fields)
  return json === '{}' ? '' : `,${json.slice(1, -1)}`
}

function create(threshold: number, fields: LogFields, write: (line: string) => void): Log {
  const taken = ['time', 'level', 'event', ...Object.keys(fields)]
  const areDistinct = new Set(taken).size === taken.length
  let shared: string | undefined
  function emit(level: LogLevel, event: string, more: LogFields = {}): void {
    if (logLevels.indexOf(level) < threshold) return
    const time = isoNow()
    if (areDistinct && !taken.some((name) => name in more)) {
      // Merging the objects would take twice as long, which shows in an access log.
      shared ??= membersOf(fields)
      write(`{"time":"${time}","level":"${level}","event":${JSON.stringify(event)}${shared}${membersOf(more)}}\n`)
      return
    }
    const own = { time, level, event }
    write(`${JSON.stringify(Object.assign({}, own, fields, more, own))}\n`)
  }
  return {
    debug: (event, more) => emit('debug', event, more),
    info: (event, more) => emit('info', event, more),
    warn: (event, more) => emit('warn', event, more),
    error: (event, more) => emit('error', event, more),
    with: (more) => create(threshold, { ...fields, ...more }, write),
  }
}

function output(fields: LogFields, text: string, lines = 1): void {
  const write = redirected.get(fields['by'])
  if (write === undefined) {
    stderr ??= new LogOutput(background ?? process.stderr, (dropped) => droppedNotice(fields, dropped))
    stderr.write(text, lines)
    return
  }
  try {
    write(text)
  } catch {
    droppedRedirected += lines
  }
}

export function createJsonLog(options: JsonLogOptions): Log {
  const { level, fields = {} } = options
  return create(logLevels.indexOf(level), fields, options.write ?? ((line) => output(fields, line)))
}

/** A pipe keeps a write of this size in one piece, so the lines of several processes do not mix. */
const pipeBatchBytes = 4096
/** Each write to a file wakes a thread. */
const fileBatchBytes = 64 * 1024
/** Longer than the gaps of a light load, whose lines would otherwise each take a timer and a write. */
const batchMs = 1000

/** A log for an event per request, which writes several lines with one system call. `flush` it before the exit. */
export function createBatchedLog(fields: LogFields): { readonly log: Log; flush(): void } {
  let batch = { text: '', bytes: 0, lines: 0 }
  let timer: NodeJS.Timeout | undefined
  const flush = (): void => {
    if (batch.lines > 0) output(fields, batch.text, batch.lines)
    batch = { text: '', bytes: 0, lines: 0 }
  }
  const log = create(0, fields, (line) => {
    const bytes = Buffer.byteLength(line)
    const isFile = background !== undefined || redirected.has(fields['by'])
    if (batch.bytes + bytes > (isFile ? fileBatchBytes : pipeBatchBytes)) flush()
    if (batch.lines === 0) timer = timer?.refresh() ?? setTimeout(flush, batchMs).unref()
    batch.text += line
    batch.bytes += bytes
    batch.lines++
  })
  return { log, flush }
}
