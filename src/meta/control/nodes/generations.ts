/** Relates what a node reports to the generations that its session was granted (docs/RULES.md, rule 3). */

import { change } from '../verify/replica-verifier.ts'
import type { HeartbeatFacts } from './heartbeat.ts'
import type { Session } from './sessions.ts'
import type { Topology } from './topology.ts'

/** True when a disk of the session has a newer generation, so the session's acknowledgements would be ignored. */
export function isOutdated(session: Session, topology: Topology): boolean {
  return session.disks.some(
    ({ number, generation }) => (topology.disks.get(number)?.record.generation ?? 0) > generation,
  )
}

export function corruptReplicas(session: Session, facts: HeartbeatFacts): ReturnType<typeof change>[] {
  return facts.corrupt.flatMap((found) => {
    const generation = session.disks.find((disk) => disk.number === found.disk)?.generation
    return generation === undefined ? [] : [change(found.chunk, found.disk, generation, 'corrupt', found.finding)]
  })
}
