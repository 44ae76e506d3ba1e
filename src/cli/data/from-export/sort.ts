/** Sorts more values than fit into memory, through temporary files. */

import { Spool } from '../transfer/bounded.ts'

export interface Order<T> {
  readonly keyOf: (value: T) => Buffer
  /** An estimate of the memory that a value takes. */
  readonly bytesOf: (value: T) => number
  /** This much is sorted in memory at a time. */
  readonly runBytes: number
}

type Keyed<T> = readonly [key: Buffer, value: T]

/** The values that a finished run keeps in memory. */
const spoolMemoryMax = 32

async function* merge<T>(runs: readonly Spool<T>[], order: Order<T>): AsyncGenerator<Keyed<T>, void, void> {
  if (runs.length <= 1) {
    for await (const value of runs[0] ?? []) yield [order.keyOf(value), value]
    return
  }
  const half = runs.length >> 1
  const later = merge(runs.slice(half), order)
  try {
    let next = await later.next()
    for await (const entry of merge(runs.slice(0, half), order)) {
      for (; next.done !== true && Buffer.compare(next.value[0], entry[0]) < 0; next = await later.next())
        yield next.value
      yield entry
    }
    for (; next.done !== true; next = await later.next()) yield next.value
  } finally {
    await later.return()
  }
}

/** Values with equal keys keep their order. They must survive JSON. */
export async function* sorted<T>(values: AsyncIterable<T>, order: Order<T>): AsyncGenerator<T, void, void> {
  const runs: Spool<T>[] = []
  const held: Keyed<T>[] = []
  let bytes = 0
  const endRun = (): void => {
    const run = new Spool<T>(spoolMemoryMax)
    runs.push(run)
    for (const [, value] of held.splice(0).sort((a, b) => Buffer.compare(a[0], b[0]))) run.push(value)
    bytes = 0
  }
  try {
    for await (const value of values) {
      held.push([order.keyOf(value), value])
      bytes += order.bytesOf(value)
      if (bytes >= order.runBytes) endRun()
    }
    endRun()
    for await (const [, value] of merge(runs, order)) yield value
  } finally {
    for (const run of runs) run.close()
  }
}
