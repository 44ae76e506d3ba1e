/** The health codes of disks. For a machine of `holdfast server`, a summary gives the complete command. */

import { failedDiskAdvice } from '../../../model/disks/advice.ts'
import type { DiskAction } from '../../../model/disks/changes.ts'
import { diskCommand, diskName, diskPlace, type NamedDisk } from '../../../model/disks/name.ts'
import {
  type FindingText,
  type HealthCodeName,
  type HealthFinding,
  joinTexts,
  withAdvice,
} from '../../../model/health-codes.ts'
import { indexAdvice, shownHealth } from '../nodes/disk-health.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView, NodeView } from '../nodes/views.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { serverOf } from './node-disks.ts'

/** Maximum number of disks named in one status line. */
const namedMax = 3
const runbook = 'docs/operating/disks.md'

interface Problem {
  readonly disk: NamedDisk
  readonly node: string
  readonly text: string
  /** For a separate node, which the operator restarts by its id. */
  readonly byNode?: string
}

interface Wording {
  readonly title: string
  /** Replaces the title where the finding stands without its code. */
  readonly causeTitle?: string
  /** Follows each disk of a server. */
  readonly server: (command: (action: DiskAction, flags?: string) => string) => string
  /** Follows the list if it has a disk of a separate node. */
  readonly separate: string
}

const replaceDead: Wording['server'] = (command) => `mount a new drive there and run ${command('replace')}`
const replaceWorking: Wording['server'] = (command) =>
  `to replace it, mount a new drive beside it and run ${command('replace', '--with NEW_PATH')}`

const failedTitles = { title: 'failed: ', causeTitle: 'a disk has failed: ' }

const wordings = {
  broken: {
    ...failedTitles,
    server: (command) => `${replaceDead(command)}, or run ${command('activate')} if it works again`,
    separate: `${failedDiskAdvice}: ${runbook}`,
  },
  // A healthy disk may be unmounted, or configured twice. The reason says what to do then.
  closed: {
    title: '',
    server: (command) => `if the drive is dead, ${replaceDead(command)}`,
    separate: `see ${runbook}`,
  },
  index: {
    ...failedTitles,
    server: (command) => `run ${command('activate')}, which rebuilds the index`,
    separate: indexAdvice,
  },
  readOnly: {
    title: 'read-only: ',
    server: (command) => `fix the cause and run ${command('activate')}, or move its data with ${command('remove')}`,
    separate: `fix the cause, then restart the node: ${runbook}`,
  },
  suspect: { title: 'suspect, receives no new data: ', server: replaceWorking, separate: `see ${runbook}` },
  failing: { title: 'SMART reports a failing drive: ', server: replaceWorking, separate: `see ${runbook}` },
} satisfies Record<string, Wording>

function listed(lines: readonly string[]): string {
  const more = lines.length > namedMax ? `; and ${lines.length - namedMax} more` : ''
  return `${lines.slice(0, namedMax).join('; ')}${more}`
}

function problemOf(disk: DiskView, reason: string): Problem {
  const { node } = disk.record
  const why = reason === '' ? '' : `: ${reason}`
  const place = disk.path === '' ? '' : ` (${diskPlace(disk)})`
  return { disk, node, text: `${diskName(disk)}${why}`, byNode: `disk ${disk.number} of ${node}${why}${place}` }
}

function faultsOf({ id, machine, faults }: NodeView, disks: readonly DiskView[]): Problem[] {
  return faults.map(({ path, reason }) => {
    const last = disks.findLast((disk) => disk.record.node === id && disk.path === path)
    const disk = last ?? { number: 0, machine, path, serial: '' }
    return { disk, node: id, text: `${diskName(disk)} cannot be opened: ${reason}` }
  })
}

function summarize(
  context: LeaderContext,
  problems: readonly Problem[],
  { title, causeTitle = title, server, separate }: Wording,
): FindingText[] {
  if (problems.length === 0) return []
  const isSeparate = ({ node }: Problem): boolean => serverOf(context, node) === undefined
  const lines = problems.map((problem): FindingText => {
    const { disk, text } = problem
    return isSeparate(problem)
      ? { summary: problem.byNode ?? text }
      : withAdvice(
          text,
          server((action, flags) => diskCommand(action, disk.number || disk, flags)),
          '; ',
        )
  })
  const ending = problems.some(isSeparate) ? [separate] : []
  return [
    {
      summary: [title + listed(lines.map(({ summary }) => summary)), ...ending].join('; '),
      cause: causeTitle + listed(lines.map(({ summary, cause = summary }) => cause)),
      next: [...lines.slice(0, namedMax).flatMap(({ next }) => next ?? []), ...ending].join('; '),
    },
  ]
}

function keptDisks({ disks }: Topology): DiskView[] {
  return [...disks.values()].filter(({ record }) => !record.removed).sort((a, b) => a.number - b.number)
}

/** An absent disk whose path is no fault was taken out on purpose, and its chunks are reported elsewhere. */
export function diskCodes(context: LeaderContext, topology: Topology, nodes: readonly NodeView[]): HealthFinding[] {
  const disks = keptDisks(topology)
  const here = disks.filter(({ absent }) => !absent)
  const say = (
    some: readonly DiskView[],
    wording: Wording,
    reasonOf = (disk: DiskView) => shownHealth(disk).reason,
  ): FindingText[] =>
    summarize(
      context,
      some.map((disk) => problemOf(disk, reasonOf(disk))),
      wording,
    )
  const inState = (state: string): DiskView[] => here.filter((disk) => shownHealth(disk).state === state)
  const broken = inState('failed').filter(({ restartRepairs }) => !restartRepairs)
  const repairable = inState('failed').filter(({ restartRepairs }) => restartRepairs)
  const failing = here.filter(({ smart, record }) => smart === 'failing' && record.state !== 'failed')
  const faults = nodes.flatMap((node) => (node.record.mode === 'decommissioned' ? [] : faultsOf(node, disks)))
  const finding = (code: HealthCodeName, ...parts: FindingText[][]): HealthFinding[] =>
    parts.flat().length === 0 ? [] : [{ code, severity: 'warning', ...joinTexts(parts.flat()) }]
  return [
    ...finding(
      'DISK_FAILED',
      say(broken, wordings.broken),
      summarize(context, faults, wordings.closed),
      say(repairable, wordings.index, ({ reason }) => reason),
    ),
    ...finding('DISK_READ_ONLY', say(inState('read-only'), wordings.readOnly)),
    ...finding('DISK_SUSPECT', say(inState('suspect'), wordings.suspect)),
    ...finding(
      'DISK_FAILING',
      say(failing, wordings.failing, ({ smartReason }) => smartReason),
    ),
  ]
}

export function smartNotices(topology: Topology): HealthFinding[] {
  const stale = keptDisks(topology).filter(({ smart, record }) => smart === 'stale' && record.live)
  if (stale.length === 0) return []
  const summary = `SMART is not read for ${listed(stale.map((disk) => problemOf(disk, disk.smartReason).text))}`
  return [{ code: 'SMART_STALE', severity: 'notice', summary }]
}
