/** Shows the progress of long work. It goes to stderr, because scripts read stdout. */

import { ProgressMeter, type WorkCount, type WorkProgress } from '../../model/tasks/progress.ts'
import type { Run } from '../context.ts'
import { showBytes, showName, showSeconds } from '../format.ts'
import { columnsDefault, type Terminal } from '../progress.ts'

/** Quicker work shows nothing. */
const quietMs = 1000
const redrawMs = 100
const logMs = 10_000
const pollMs = 2000

export function showTimeLeft({ secondsLeft }: Pick<WorkProgress, 'secondsLeft'>): string {
  if (secondsLeft === null) return 'time left unknown'
  const hours = Math.round(secondsLeft / 3600)
  return `${hours < 48 ? showSeconds(secondsLeft) : `${Math.floor(hours / 24)}d ${hours % 24}h`} left`
}

/** Without the kind of work. */
export function showShare(progress: WorkProgress): string {
  const { subject, unit, done, total } = progress
  const amount = (count: number): string => (unit === 'bytes' ? showBytes(count) : `${count} ${unit}`)
  const share = total
    ? `${Math.floor((100 * done) / total)} % of ${amount(total)}, ${showTimeLeft(progress)}`
    : amount(done)
  return subject === '' ? share : `${share} (${showName(subject)})`
}

export function showWork(progress: WorkProgress): string {
  return `${progress.work}: ${showShare(progress)}`
}

function logLine(progress: WorkProgress, isJson: boolean, text: string = showWork(progress)): string {
  return `${isJson ? JSON.stringify({ progress }) : text}\n`
}

/** A terminal gets one line that is redrawn. A log gets a line every 10 s, which is JSON with --json. */
export class WorkReporter {
  readonly #stderr: Terminal
  readonly #isJson: boolean
  readonly #now: () => number
  readonly #meter = new ProgressMeter()
  #nextMs: number
  #isDrawn = false

  constructor(stderr: Terminal, isJson: boolean, now: () => number = () => performance.now()) {
    this.#stderr = stderr
    this.#isJson = isJson
    this.#now = now
    this.#nextMs = now() + (stderr.isTTY === true ? quietMs : logMs)
  }

  /** For work in this process. */
  readonly count = (count: WorkCount): void => this.show(this.#meter.measure(this.#now(), count))

  readonly show = (progress: WorkProgress, text?: string): void => {
    const stderr = this.#stderr
    if (this.#now() < this.#nextMs) return
    this.#isDrawn = stderr.isTTY === true
    this.#nextMs = this.#now() + (this.#isDrawn ? redrawMs : logMs)
    if (!this.#isDrawn) stderr.write(logLine(progress, this.#isJson, text))
    else stderr.write(`\r\x1b[2K${(text ?? showWork(progress)).slice(0, (stderr.columns || columnsDefault) - 1)}`)
  }

  /** Removes the line. Call it before other output. */
  readonly end = (): void => {
    if (this.#isDrawn) this.#stderr.write('\r\x1b[2K')
    this.#isDrawn = false
  }
}

type Filter = (progress: WorkProgress) => boolean

export const isDrain: Filter = ({ work }) => work === 'drain'
/** The leader's scan before it takes a node or disk out of service. */
export const isCheck: Filter = ({ work }) => work === 'check'

/** Progress is an extra, so a caller who may not read the status gets none. */
async function clusterWork({ store }: Run, signal: AbortSignal, wanted: Filter): Promise<WorkProgress[]> {
  const status = await store.admin.status({ signal, timeoutMs: pollMs }).catch(() => undefined)
  return status?.work?.filter(wanted) ?? []
}

/** Prints one line for each such piece of the cluster's work. */
export async function tellWork(run: Run, wanted: Filter): Promise<void> {
  for (const one of await clusterWork(run, run.limits.signal, wanted))
    run.surroundings.stderr.write(logLine(one, run.json))
}

/** Shows the cluster's work while the command waits for it. */
export async function followWork<T>(
  run: Run,
  wanted: Filter,
  wait: (reporter: WorkReporter) => Promise<T>,
): Promise<T> {
  const reporter = new WorkReporter(run.surroundings.stderr, run.json)
  const ended = new AbortController()
  const { signal } = ended
  const timer = setInterval(() => {
    clusterWork(run, signal, wanted)
      .then((all) => all[0] === undefined || signal.aborted || reporter.show(all[0], all.map(showWork).join('; ')))
      .catch(() => undefined)
  }, pollMs)
  try {
    return await wait(reporter)
  } finally {
    clearInterval(timer)
    ended.abort()
    reporter.end()
  }
}
