/** Decides which attached volumes are stalled, and words the findings (docs/design/volumes.md). */

import type { ErrorCode } from '../../model/errors.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { shortList } from '../../model/short-list.ts'
import { showAge } from '../../model/tasks/tasks.ts'
import type { Attachment, FenceRecord } from './records.ts'

const stalledMs = 60_000
const groupsMax = 3
const namesMax = 3

/** What the records of an attached volume say. */
export interface Sighting {
  readonly name: string
  readonly attachment: Attachment
  readonly fence: FenceRecord
  /** The last commit is older than the last restore of the metadata. */
  readonly predatesRestore: boolean
}

/** The times count only while the cluster has a leader, because no client can commit without one. */
export interface Watched extends Sighting {
  readonly silentMs: number
  readonly blockedMs: number
}

/** A snapshot or resize rewrites the fence too, so only its count is a sign of life. */
export function afterSighting(before: Watched | undefined, now: Sighting, elapsedMs: number): Watched {
  if (before?.attachment.sinceMs !== now.attachment.sinceMs) return { ...now, silentMs: 0, blockedMs: 0 }
  const isSilent = before.fence.commits === now.fence.commits
  const isBlocked = before.fence.obstacle !== undefined && now.fence.obstacle !== undefined
  return {
    ...now,
    predatesRestore: isSilent && before.predatesRestore,
    silentMs: isSilent ? before.silentMs + elapsedMs : 0,
    blockedMs: isBlocked ? before.blockedMs + (isSilent ? 0 : before.silentMs + elapsedMs) : 0,
  }
}

/** Kinds of silent clients. Only one in write-back mode without a session may have lost writes. */
type Silent = 'session' | 'migration' | 'plain-session' | 'write-back' | 'write-through'
type Stall = Silent | 'quota' | 'space' | 'nodes' | 'abandoned'

const obstacles: Readonly<Record<string, Stall>> = {
  QUOTA_EXCEEDED: 'quota',
  NO_SPACE: 'space',
} satisfies Partial<Record<ErrorCode, Stall>>

function stallOf({ name, attachment, fence, predatesRestore, silentMs, blockedMs }: Watched): Stall | undefined {
  if (silentMs < stalledMs) {
    if (blockedMs < stalledMs) return undefined
    return Object.hasOwn(obstacles, fence.obstacle ?? '') ? obstacles[fence.obstacle ?? ''] : 'nodes'
  }
  // A killed export or drill leaves an attachment, and a restore brings back those that have ended since.
  if (predatesRestore || attachment.mode === 'read-only' || name.startsWith('holdfast-drill-')) return 'abandoned'
  if (attachment.session === undefined) return attachment.mode
  if (attachment.standby !== undefined) return 'migration'
  return attachment.session.isPlain === true ? 'plain-session' : 'session'
}

export function isStalled(volume: Watched): boolean {
  return (stallOf(volume) ?? 'abandoned') !== 'abandoned'
}

/** A client chooses these texts, and they reach the operator's mail, so only a host name passes. */
function machineOf({ session, client }: Attachment): string {
  // A gateway without sessions has no field for it.
  const name = session?.machine ?? /^(\S+) pid \d+$/.exec(client)?.[1] ?? ''
  return /^[\w.-]{1,64}$/.test(name) ? name : ''
}

interface Group {
  readonly stall: Stall
  readonly machine: string
  readonly volumes: Watched[]
  readonly isNamed: boolean
}

function adviceFor({ stall, machine, volumes, isNamed }: Group): string {
  const name = isNamed ? volumes[0]?.name : 'NAME'
  const there = machine === '' ? 'its machine' : `machine ${machine}`
  const restart = `run "sudo systemctl restart holdfast-nbd" on ${there}, or start "holdfast nbd" there as before`
  const release = `"holdfast volume release ${name}"`
  const advice: Record<Stall, string> = {
    session: `run "sudo systemctl restart holdfast-volumes" on ${there}. If that machine has rebooted or is lost, start the guest or attach the volume again, on any machine. If it is no longer in use, run ${release}`,
    migration: `a live migration waits for it, so run "sudo systemctl restart holdfast-volumes" on ${there}. If that machine has rebooted or is lost, run ${release}, and start the guest again on any machine`,
    'plain-session': `${restart}. If that machine has rebooted or is lost, stop the guest or mount, and run ${release}`,
    'write-back': `stop the guest or mount first, because it may have lost writes. Then run ${release}, and start the gateway and the guest again`,
    'write-through': `${restart}. If the volume is no longer in use, run ${release}`,
    quota: 'raise the quota with "holdfast quota set .volumes --bytes SIZE", or that of the cluster',
    space: 'add a disk, or delete data. "holdfast status --details" shows the space',
    nodes: `bring back any storage node that is down, and check that ${there} reaches all of them. The gateway's log has the error`,
    abandoned: `stop any guest or mount that still has it, and run ${release}`,
  }
  return advice[stall]
}

function findingOf(group: Group): HealthFinding {
  const { stall, machine, volumes, isNamed } = group
  const names = volumes.map(({ name }) => name)
  const [noun, is, its] = names.length === 1 ? ['volume', 'is', 'its'] : ['volumes', 'are', 'their']
  const which = isNamed ? `${noun} ${shortList(names, ', ', namesMax)}` : `${names.length} ${noun}`
  const subject = machine === '' ? which : `${which} on machine ${machine}`
  const age = showAge(volumes.reduce((ms, one) => Math.min(ms, Math.max(one.silentMs, one.blockedMs)), Infinity))
  const reasons: Partial<Record<Stall, string>> = {
    quota: `a quota has refused ${its} writes`,
    space: `the disks have had no room for ${its} writes`,
    nodes: `${its} requests have waited for storage nodes`,
  }
  const why = `${reasons[stall] ?? `${its} client has been silent`} for at least ${age}`
  const isAbandoned = stall === 'abandoned'
  const cause = `${subject} ${is} ${isAbandoned ? 'marked as attached, but' : 'stalled, because'} ${why}`
  return {
    ...(isAbandoned
      ? { code: 'VOLUME_ABANDONED', severity: 'notice' }
      : { code: 'VOLUME_STALLED', severity: 'warning' }),
    ...withAdvice(cause, adviceFor(group)),
    subjects: names,
  }
}

/** One finding for each cause and machine, so that a lost hypervisor is one line. */
export function stallFindings(
  watched: Iterable<Watched>,
  maySee: (volume: string) => boolean,
): { codes: HealthFinding[]; notices: HealthFinding[] } {
  const groups = new Map<string, Group>()
  const named = { stalled: 0, abandoned: 0 }
  const stalled = [...watched].flatMap((volume) => {
    const stall = stallOf(volume)
    return stall === undefined ? [] : { volume, stall }
  })
  for (const { volume, stall } of stalled.sort((a, b) => (a.volume.name < b.volume.name ? -1 : 1))) {
    const isNamed = maySee(volume.name)
    let machine = isNamed ? machineOf(volume.attachment) : ''
    const keyOf = (): string => `${stall} ${isNamed} ${machine}`
    if (machine !== '' && !groups.has(keyOf()) && ++named[stall === 'abandoned' ? stall : 'stalled'] > groupsMax)
      machine = ''
    const group = groups.get(keyOf()) ?? { stall, machine, isNamed, volumes: [] }
    group.volumes.push(volume)
    groups.set(keyOf(), group)
  }
  const findings = [...groups.values()].map(findingOf)
  return {
    codes: findings.filter(({ severity }) => severity !== 'notice'),
    notices: findings.filter(({ severity }) => severity === 'notice'),
  }
}
