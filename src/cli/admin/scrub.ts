/** `scrub`: shows scrub progress and findings, and starts, pauses or resumes a pass. */

import type { Command } from 'commander'
import { ExitWith, type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { errorTable } from '../../model/errors.ts'
import type { DiskScrub, ScrubDetails, ScrubDirected, ScrubFinding, ScrubSummary } from '../../sdk/api/admin-types.ts'
import { examples, plural, showBytes, showSeconds, showTime, table } from '../format.ts'
import { showTimeLeft } from '../tasks/work.ts'

function showProgress(scannedBytes: number, totalBytes: number): string {
  const share = totalBytes === 0 ? 100 : Math.floor((100 * scannedBytes) / totalBytes)
  return `${share} % of ${showBytes(totalBytes)}`
}

function showDebt(seconds: number): string {
  return seconds === 0 ? 'none' : showSeconds(seconds)
}

/** When the least recently scrubbed disk finished its last pass. */
function showLastScrub(disks: readonly DiskScrub[]): string {
  const times = disks.map(({ finishedMs }) => finishedMs).filter((ms) => ms > 0)
  if (times.length === 0) return 'never'
  const never = disks.length - times.length
  return `${showTime(Math.min(...times))} UTC${never > 0 ? ` (never on ${plural(never, 'disk')})` : ''}`
}

/** The one-line summary, also shown by `status`. */
export function showScrubLine(scrub: ScrubSummary): string {
  const { disks, scannedBytes, totalBytes, bytesPerSecond, debtSeconds, found, open } = scrub
  if (disks.length === 0) return 'no disk has reported'
  const count = (state: DiskScrub['state']): number => disks.filter((disk) => disk.state === state).length
  const idle = [...(['off', 'paused'] as const)].flatMap((state) =>
    count(state) > 0 ? [`${state} on ${plural(count(state), 'disk')}`] : [],
  )
  const speed = bytesPerSecond > 0 ? `, ${showBytes(bytesPerSecond)}/s` : ''
  const left = scrub.progress?.secondsLeft ? `, ${showTimeLeft(scrub.progress)}` : ''
  const progress =
    scannedBytes < totalBytes ? [`current pass ${showProgress(scannedBytes, totalBytes)}${speed}${left}`] : []
  const overdue = debtSeconds > 0 ? [`overdue by ${showSeconds(debtSeconds)}`] : []
  const findings = `${plural(found, 'finding')}, ${open} open`
  return [`last scrub: ${showLastScrub(disks)}`, ...progress, ...overdue, ...idle, findings].join('; ')
}

function showDisk(disk: DiskScrub): string[] {
  const began = disk.pass === 0 ? 'never' : showTime(disk.startedMs)
  return [
    disk.node,
    String(disk.disk),
    disk.state,
    disk.pass === 0 ? '-' : String(disk.pass),
    showProgress(disk.scannedBytes, disk.totalBytes),
    disk.bytesPerSecond === 0 ? '-' : `${showBytes(disk.bytesPerSecond)}/s`,
    showDebt(disk.debtSeconds),
    began,
    disk.finishedMs === 0 ? 'never' : showTime(disk.finishedMs),
    String(disk.findings),
    disk.direct ? 'disk' : 'page cache',
  ]
}

function showFinding({ foundMs, chunk, node, disk, state, source, finding }: ScrubFinding): string[] {
  const what = state === 'repaired' && source !== null ? `repaired from ${source}` : state
  return [showTime(foundMs), chunk, node, String(disk), what, finding]
}

export function showScrub(scrub: ScrubDetails): string {
  const { disks, findings, found } = scrub
  const parts = [showScrubLine(scrub), '']
  const columns = ['NODE', 'DISK', 'STATE', 'PASS', 'DONE', 'RATE', 'OVERDUE', 'STARTED (UTC)', 'LAST FINISHED (UTC)']
  parts.push(table([...columns, 'FINDINGS', 'READS'], disks.map(showDisk), ['DISK', 'PASS', 'FINDINGS']))
  const notes = disks.flatMap((disk) => disk.notes.map((note) => `! ${disk.node}, disk ${disk.disk}: ${note}`))
  if (notes.length > 0) parts.push('', ...notes)
  if (disks.some((disk) => !disk.direct)) {
    parts.push(
      '',
      '"page cache": the filesystem does not support direct I/O, so cached pages may hide corruption on disk',
    )
  }
  if (findings.length > 0) {
    const more = found > findings.length ? `, the newest ${findings.length} of ${found}` : ''
    parts.push('', `corrupt replicas${more}:`)
    parts.push(table(['FOUND (UTC)', 'CHUNK', 'NODE', 'DISK', 'STATE', 'FINDING'], findings.map(showFinding), ['DISK']))
  }
  return parts.join('\n')
}

const done = { start: 'started', pause: 'paused for up to 24 hours', resume: 'resumed' } as const

function showActionResult(action: keyof typeof done, { disks, refused }: ScrubDirected): string {
  return [`scrub of ${plural(disks, 'disk')}: ${done[action]}`, ...refused.map((line) => `! failed on ${line}`)].join(
    '\n',
  )
}

interface NodeFlags extends CommonOptions {
  readonly node?: string
}

async function direct(run: Run, action: keyof typeof done, node: string | undefined): Promise<void> {
  const directed = await run.store.admin.scrub[action](node, run.limits)
  run.result(directed, showActionResult(action, directed))
  if (directed.refused.length > 0) throw new ExitWith(errorTable.UNAVAILABLE.exit)
}

export function addScrubCommands(program: Command, surroundings: Surroundings): void {
  const scrub = program.command('scrub').description('read and verify all stored data')
  withCommon(scrub.command('status'))
    .description('show progress, rate and findings')
    .addHelpText('after', '\nOVERDUE: how far past --scrub-period the current pass is expected to finish.')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.scrub.status(run.limits)
        run.result(status, showScrub(status))
      }),
    )
  const texts = {
    start: 'start a full pass now, at up to the --scrub-rate-max of each node',
    pause: 'pause scrubbing for up to 24 hours',
    resume: 'resume scrubbing after a pause',
  } as const
  for (const action of ['start', 'pause', 'resume'] as const) {
    withCommon(scrub.command(action))
      .description(texts[action])
      .option('--node <id>', 'only the disks of this storage node')
      .addHelpText('after', examples(`holdfast scrub ${action}`, `holdfast scrub ${action} --node s1`))
      .action((flags: NodeFlags) => runWithStore(surroundings, flags, (run) => direct(run, action, flags.node)))
  }
}
