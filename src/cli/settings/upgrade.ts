/** `upgrade`: the releases of the machines, and the cluster version. Only `--yes` by itself raises that version. */

import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { MachineRelease } from '../../model/releases/release.ts'
import type { VersionStatus } from '../../sdk/api/admin-types.ts'
import type { RollReport } from '../../sdk/releases/types.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, plural, showName, showSeconds, table } from '../format.ts'

interface UpgradeFlags extends CommonOptions {
  readonly yes?: boolean
  readonly roll?: boolean
  readonly to?: string
  readonly restart?: boolean
  readonly wait?: string
  readonly use?: string
}

/** `--use` is for a cluster that may be down. */
const versionMs = 5000

function adviseVersion({ version, possible, nodes }: VersionStatus): string {
  if (possible > version) {
    return `every node supports version ${possible}: "holdfast upgrade --yes" activates it. This cannot be undone: binaries that do not support it will no longer start.`
  }
  const unheard = nodes.filter((node) => node.versionMax === 0).map((node) => node.id)
  if (unheard.length > 0)
    return `the supported version of ${unheard.join(', ')} is unknown: start any stopped nodes and try again`
  return 'it is the highest version that every node supports: nothing to do'
}

function showVersions(status: VersionStatus): string {
  const rows = status.nodes.map(({ id, kind, versionMax }) => [id, kind, versionMax === 0 ? '?' : String(versionMax)])
  const nodes = table(['NODE', 'KIND', 'SUPPORTS'], rows, ['SUPPORTS'])
  return `version ${status.version} is active; ${adviseVersion(status)}\n\n${nodes}`
}

function showReleases(machines: readonly MachineRelease[]): string {
  const rows = machines.map(({ name, state, isOld }) => {
    if (state === null) return [name, isOld ? '0.4' : '?', '?', isOld ? 'restart by hand' : 'does not answer']
    const { running, chosen, installed, failed, phase, startedBy } = state
    const notes = [
      showName(phase),
      chosen !== running && `${chosen} at its next start`,
      failed !== '' && `${failed} has failed`,
      startedBy === 'none' && 'restart by hand',
    ]
    return [name, running, installed.map((one) => one.name).join(' '), notes.filter(Boolean).join(', ')]
  })
  return rows.length === 0 ? '' : `\n\n${table(['MACHINE', 'RUNS', 'INSTALLED', 'STATE'], rows)}`
}

async function showOrRaise(run: Run, raises: boolean): Promise<void> {
  const { version, releases } = run.store.admin
  const before = await version.status(run.limits)
  if (raises && before.possible === 0) {
    throw new StoreError('CONDITION_FAILED', `not done: version ${before.version}: ${adviseVersion(before)}`)
  }
  const status = raises && before.possible > before.version ? await version.raise(undefined, run.limits) : before
  const raised = status.version > before.version
  if (raised) return run.result({ ...status, raised }, `raised from version ${before.version} to ${status.version}`)
  const machines = await releases.list(run.limits).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION') return []
    throw error
  })
  run.result(
    { ...status, raised, ...(machines.length > 0 && { machines }) },
    showVersions(status) + showReleases(machines),
  )
}

function showRoll({ machines, client, failure, elapsedMs }: RollReport, wanted: string | undefined): string {
  if (machines.length === 0)
    return `every machine already runs ${wanted === undefined ? 'the newest installed release' : `release ${wanted}`}: "holdfast upgrade" lists the releases, --to chooses an older one, and --restart restarts them anyway`
  const rows = machines.map(({ machine, from, to, result }) => [machine, from, to, result.replace('-', ' ')])
  const moved = machines.find(({ result, from, to }) => result === 'done' && from !== to)
  const back = moved === undefined ? '' : `, or go back with "holdfast upgrade --roll --to ${moved.from}"`
  return [
    table(['MACHINE', 'FROM', 'TO', 'RESULT'], rows),
    '',
    client === null
      ? 'the client stall was not measured, because this command could not put an object'
      : `longest client stall: ${client.longestStallMs} ms; ${client.failed} of ${plural(client.requests, 'request')} failed`,
    failure === null
      ? `done in ${showSeconds(elapsedMs / 1000)}; the cluster version is unchanged`
      : `stopped: remove the cause and repeat the command${back}`,
  ].join('\n')
}

async function roll(run: Run, { to, restart, yes }: UpgradeFlags, waitMs: number | undefined): Promise<void> {
  const onProgress = (line: string): void => void run.surroundings.stderr.write(`${showName(line)}\n`)
  run.limits.signal.addEventListener('abort', () =>
    onProgress('stopping: a machine that is restarting finishes by itself, and the same command continues the roll'),
  )
  const report = await run.store.admin.releases.roll({ ...run.limits, to, restart, force: yes, waitMs, onProgress })
  run.result(report, showRoll(report, to))
  if (report.failure !== null) throw new StoreError('CONDITION_FAILED', report.failure)
}

async function use(surroundings: Surroundings, release: string, flags: UpgradeFlags): Promise<void> {
  if (surroundings.useRelease === undefined || flags.meta !== undefined || flags.profile !== undefined)
    throw new StoreError('USAGE', '--use acts only on this machine: run it on the server, without --meta or --profile')
  await surroundings.useRelease(release, flags.dir, async (dir) => {
    const store = await surroundings.connect({ dir, retryMs: versionMs, sessions: false }).catch(() => undefined)
    const status = await store?.admin.version.status({ timeoutMs: versionMs }).catch(() => undefined)
    await store?.close()
    if (status === undefined)
      warn(surroundings, 'the cluster does not answer: a release that is too old for its version will refuse to start')
    return status?.version ?? 0
  })
  const text = `this machine runs release ${release} from its next start: run "sudo systemctl restart holdfast-server"`
  surroundings.stdout.write(`${flags.json === true ? JSON.stringify({ release }) : text}\n`)
}

async function upgrade(surroundings: Surroundings, flags: UpgradeFlags): Promise<void> {
  // Otherwise "--to RELEASE --yes" would raise the cluster version, which cannot be undone.
  const stray = (['to', 'restart', 'wait'] as const).find((name) => flags[name] !== undefined)
  if (stray !== undefined && flags.roll !== true) throw new StoreError('USAGE', `--${stray} needs --roll`)
  if (flags.use !== undefined) {
    if (flags.roll === true) throw new StoreError('USAGE', '--use is for one machine: with --roll, give --to')
    return use(surroundings, flags.use, flags)
  }
  const waitMs = flags.wait === undefined ? undefined : parseTime(flags.wait, '--wait')
  return runWithStore(surroundings, flags, (run) =>
    flags.roll === true ? roll(run, flags, waitMs) : showOrRaise(run, flags.yes === true),
  )
}

export function addUpgrade(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('upgrade'))
    .description('show the releases and the cluster version, roll out a release, or raise that version')
    .option('--roll', 'restart one machine at a time with the newest installed release')
    .option('--to <release>', 'with --roll: this release, which may be an older one')
    .option('--restart', 'with --roll: restart every machine, by default with the release that it runs')
    .option('--wait <time>', 'with --roll: a machine goes back unless it serves within this time (default: 5m)')
    .option('--use <release>', "choose the release of this machine's next start; needs no running cluster")
    .option(
      '--yes',
      'raise the cluster version; this cannot be undone. With --roll: only accept the risks that it names',
    )
    .addHelpText(
      'after',
      examples(
        'holdfast upgrade --roll  # after the package is installed on every machine',
        'holdfast upgrade --roll --to 0.5.0',
        'holdfast upgrade --yes   # when you will not go back',
      ),
    )
    .action((flags: UpgradeFlags) => upgrade(surroundings, flags))
}
