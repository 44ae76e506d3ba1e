/** `quota`, `upgrade`, `deletes`: cluster-wide settings. An irreversible change is previewed and needs --yes. */

import type { Command } from 'commander'
import { bareSizeWarning, parseBytes } from '../../config/units.ts'
import { StoreError } from '../../model/errors.ts'
import { adviceOnEvidence, showEvidence } from '../../model/history/evidence.ts'
import { quote } from '../../model/names.ts'
import type { DeletesStatus, QuotaEntry } from '../../sdk/api/admin-types.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, warn, withCommon } from '../context.ts'
import { examples, plural, showBytes, showTime, table } from '../format.ts'
import { addUpgrade } from './upgrade.ts'

/** `10GiB` in bytes, `none` as 0. Throws USAGE. */
export function parseSize(text: string, option: string): number {
  if (text === 'none') return 0
  const value = parseBytes(text)
  if (value === undefined || !Number.isSafeInteger(value)) {
    throw new StoreError('USAGE', `${option} ${quote(text)} is not a size: write for example 500MiB, 10GiB or none`)
  }
  return value
}

/** Rejects a literal 0 with USAGE. The user means "allow nothing", but the cluster reads 0 as "no limit". */
function checkedLimit(value: number, text: string, option: string): number {
  if (value > 0 || text === 'none') return value
  throw new StoreError('USAGE', `${option} ${quote(text)} would allow nothing: use 1 or more, or none for no limit`)
}

function parseCount(text: string, option: string): number {
  if (text === 'none') return 0
  const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  if (Number.isNaN(value)) {
    throw new StoreError('USAGE', `${option} ${quote(text)} is not a count: write for example 1000000 or none`)
  }
  return checkedLimit(value, text, option)
}

function showQuotas(quotas: readonly QuotaEntry[]): string {
  const rows = quotas.map(({ bucket, bytes, bytesMax, objects, objectsMax }) => [
    bucket ?? '(cluster)',
    showBytes(bytes),
    bytesMax === 0 ? '-' : showBytes(bytesMax),
    String(objects),
    objectsMax === 0 ? '-' : String(objectsMax),
  ])
  return table(['BUCKET', 'BYTES', 'LIMIT', 'OBJECTS', 'LIMIT'], rows, ['BYTES', 'LIMIT', 'OBJECTS'])
}

interface QuotaFlags extends CommonOptions {
  readonly cluster?: boolean
  readonly bytes?: string
  readonly objects?: string
}

async function setQuota(run: Run, named: string | undefined, flags: QuotaFlags): Promise<void> {
  if ((named === undefined) !== (flags.cluster === true)) {
    throw new StoreError('USAGE', 'a quota is for a bucket or for the cluster: name a bucket or give --cluster')
  }
  if (flags.bytes === undefined && flags.objects === undefined) {
    throw new StoreError('USAGE', 'no limit was given: give --bytes SIZE, --objects N, or both ("none" removes one)')
  }
  const bytes =
    flags.bytes === undefined ? undefined : checkedLimit(parseSize(flags.bytes, '--bytes'), flags.bytes, '--bytes')
  const objects = flags.objects === undefined ? undefined : parseCount(flags.objects, '--objects')
  const unitWarning = bareSizeWarning(flags.bytes ?? '')
  if (unitWarning !== undefined) warn(run.surroundings, `--bytes: ${unitWarning}`)
  const bucket = named ?? null
  const before = await findQuota(run, bucket)
  const bounds = { bytesMax: bytes ?? before?.bytesMax, objectsMax: objects ?? before?.objectsMax }
  await run.store.admin.quotas.set(bucket, bounds, run.limits)
  const after = await findQuota(run, bucket)
  run.result(after ?? { bucket, ...bounds }, after === undefined ? 'no quota is set' : showQuotas([after]))
}

async function findQuota(run: Run, bucket: string | null): Promise<QuotaEntry | undefined> {
  return (await run.store.admin.quotas.list(run.limits)).find((quota) => quota.bucket === bucket)
}

function addQuota(program: Command, surroundings: Surroundings): void {
  const quota = program.command('quota').description('limit the bytes and objects in a bucket or the cluster')
  withCommon(quota.command('ls'))
    .description('list quotas and their usage (logical size, before replication)')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const quotas = await run.store.admin.quotas.list(run.limits)
        run.result(quotas, showQuotas(quotas))
      }),
    )
  withCommon(quota.command('set [bucket]'))
    .description('set the quota of a bucket or the cluster; limits that you omit are unchanged')
    .option('--cluster', 'the whole cluster instead of a bucket')
    .option('--bytes <size>', 'maximum size, for example 10GiB, or "none" for no limit')
    .option('--objects <n>', 'maximum number of objects, or "none" for no limit')
    .addHelpText(
      'after',
      examples(
        'holdfast quota set photos --bytes 500GiB',
        'holdfast quota set .volumes --bytes 10TiB',
        'holdfast quota set --cluster --objects 10000000 --bytes none',
      ),
    )
    .action((bucket: string | undefined, flags: QuotaFlags) =>
      runWithStore(surroundings, flags, (run) => setQuota(run, bucket, flags)),
    )
}

/** Maximum number of disks named in one line. */
const awaitedMax = 8
const resumeCost = 'gives up those changes permanently: their replicas are deleted, and their backups are pruned'

function showDeletes({ held, incarnation, unknownReplicas, awaited, evidence }: DeletesStatus): string {
  if (!held) return 'deletes are running normally'
  const unknown = plural(unknownReplicas, 'replica')
  const isRecovered = incarnation > 1 && evidence === undefined
  const why = isRecovered
    ? `since the metadata was recovered (incarnation ${incarnation})`
    : 'because the metadata lacks later changes'
  const known = `deletes are held ${why}: ${unknown} on disk that the metadata does not reference`
  if (awaited.length === 0) return known
  const named = awaited
    .slice(0, awaitedMax)
    .map(({ node, disk, attached }) => `disk ${disk} of ${node} (${attached ? 'reporting' : 'unavailable'})`)
  const more = awaited.length > awaitedMax ? ` and ${awaited.length - awaitedMax} more` : ''
  return `${known}, counted so far; waiting for reports from: ${named.join(', ')}${more}`
}

function adviceOf({ awaited, evidence = [], lastWriteMs }: DeletesStatus, giveUp: boolean): string {
  if (awaited.length > 0 && !giveUp) {
    return 'start the nodes of those disks and wait until they have reported, or, if they will never return, give --give-up'
  }
  const [first] = evidence
  if (first !== undefined) {
    return `${showEvidence(first, showTime)}: ${adviceOnEvidence(evidence, lastWriteMs)}; or give --yes, which ${resumeCost}`
  }
  return 'if you do not need these replicas, give --yes to delete them permanently'
}

function listEvidence({ evidence = [] }: DeletesStatus): string {
  return evidence.map((one) => `\n  ${showEvidence(one, showTime)}`).join('')
}

function explainDeletes(status: DeletesStatus): string {
  if (status.evidence === undefined) return showDeletes(status)
  const advice = `Next: ${adviceOnEvidence(status.evidence, status.lastWriteMs)}.\nResuming deletes ${resumeCost}.`
  return `${showDeletes(status)}\n${listEvidence(status)}\n\n${advice}`
}

function listDeletes(status: DeletesStatus): string {
  if (status.disks.length === 0) return explainDeletes(status)
  const rows = status.disks.map(({ node, disk, replicas, lowest, highest }) => [
    node,
    String(disk),
    String(replicas),
    lowest,
    highest,
  ])
  const header = ['NODE', 'DISK', 'REPLICAS', 'FIRST CHUNK', 'LAST CHUNK']
  return `${explainDeletes(status)}\n\n${table(header, rows, ['DISK', 'REPLICAS'])}`
}

function addDeletes(program: Command, surroundings: Surroundings): void {
  const deletes = program
    .command('deletes')
    .description('inspect or resume replica deletion, which is held while the metadata may be stale')
  withCommon(deletes.command('status'))
    .description('show whether and why deletes are held, and the unreferenced replicas on each disk')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.deletes.status(run.limits)
        run.result(status, listDeletes(status))
      }),
    )
  withCommon(deletes.command('resume'))
    .description(
      'resume deletes and give up any later history; replicas that the metadata does not reference are permanently deleted',
    )
    .option('--yes', 'confirm the deletion')
    .option('--give-up', 'do not wait for disks that have not reported; use only if they will never return')
    .addHelpText('after', examples('holdfast deletes status', 'holdfast deletes resume --yes'))
    .action((flags: CommonOptions & { yes?: boolean; giveUp?: boolean }) =>
      runWithStore(surroundings, flags, async (run) => {
        const before = await run.store.admin.deletes.status(run.limits)
        const giveUp = flags.giveUp === true
        if (before.held && flags.yes !== true) {
          throw new StoreError('CONDITION_FAILED', `not done: ${showDeletes(before)}: ${adviceOf(before, giveUp)}`)
        }
        const status = before.held ? await run.store.admin.deletes.resume({ ...run.limits, giveUp }) : before
        const givenUp = before.evidence === undefined ? '' : `\n\nGiven up:${listEvidence(before)}`
        run.result(status, `${showDeletes(status)}${givenUp}`)
      }),
    )
}

export function addClusterCommands(program: Command, surroundings: Surroundings): void {
  addQuota(program, surroundings)
  addUpgrade(program, surroundings)
  addDeletes(program, surroundings)
}
