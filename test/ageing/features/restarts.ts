/** Stops or kills one machine at a time under the load. One of three stays away until it needs a Raft snapshot. */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { segmentsName } from '../../../src/meta/wal/backend.ts'
import type { Context, Feature } from '../types.ts'
import { LogReader, pathsIn, Turnover } from '../watch.ts'

export function restarts({ cluster, tally, random }: Context): Feature {
  const { machines } = cluster
  const { keys } = cluster.shape.sizes
  const hasPeers = machines.length > 1
  const [logs, segments] = [new LogReader(), new Turnover()]
  let kills = random.chance(0.5)

  async function untilPuts(more: number, signal: AbortSignal): Promise<void> {
    for (const wanted = tally.of('puts') + more; tally.of('puts') < wanted && !signal.aborted;) await delay(100)
  }

  async function restart(signal: AbortSignal): Promise<void> {
    // An only machine runs longer each time, so that its processes age too.
    await untilPuts(hasPeers ? keys / 2 : keys * (2 + tally.of('restarts') / 2), signal)
    if (!signal.aborted) await cluster.faults.run(() => restartOne(signal))
  }

  async function restartOne(signal: AbortSignal): Promise<void> {
    const machine = machines[random.below(machines.length)]!
    const stop = (): Promise<void> => cluster.stop(machine, kills ? 'kill' : 'stop')
    kills = !kills
    if (hasPeers) {
      await cluster.outage(() => stop().then(() => cluster.untilUp(false)))
      // The others keep as much of their log for an absent member as their state has bytes.
      await untilPuts(1.5 * keys, signal)
    }
    await cluster.outage(async () => {
      if (!hasPeers) await stop()
      await cluster.start(machine)
      await cluster.untilUp(false)
    })
    tally.count('restarts')
    await cluster.untilUp(true)
  }

  async function look(): Promise<void> {
    const lines = machines.flatMap(({ dir }) =>
      pathsIn(join(dir, 'logs'), /\.log$/).flatMap((path) => logs.newLines(path)),
    )
    const snapshots = lines.filter((line) => line.includes('"snapshot installed"')).length
    // A machine that joins may get a snapshot too.
    if (tally.of('puts') > keys) tally.count('Raft snapshots installed', snapshots)
    const files = machines.flatMap(({ dir }) => pathsIn(join(dir, 'meta', segmentsName), /./))
    tally.count('Raft log files freed', segments.next(files).removed)
  }

  return {
    required: {
      restarts: [1, 0.07],
      'Raft log files freed': [2, 0.2],
      ...(hasPeers && { 'Raft snapshots installed': [1, 0.07] }),
    },
    loops: [
      { pauseMs: 0, step: restart },
      { pauseMs: 1000, step: look },
    ],
  }
}
