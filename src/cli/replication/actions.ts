/** What the subcommands of `holdfast replication` do. */

import { randomBytes } from 'node:crypto'
import { parseBytes } from '../../config/units.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName, quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { isS3Url } from '../../model/replication/s3-address.ts'
import { addRule, atRemote, replaceRule } from '../../replication/admin/add.ts'
import { isAnswered, plannedFailover, request } from '../../replication/admin/requests.ts'
import { type Difference, repairRule, verifyRule } from '../../replication/admin/verify.ts'
import { specOf, stateOf } from '../../replication/rule/rule.ts'
import { ExitWith, type Run, suggestBucket, warn } from '../context.ts'
import { plural, showBytes, showName } from '../format.ts'
import type { OffsiteFlags } from './offsite.ts'
import { chooseRemote, type RemoteFlags, withBothSites, withRemote } from './remote.ts'
import {
  findRule,
  notesOf,
  operatorOf,
  ownRule,
  type RuleView,
  showCompleteTo,
  showNotes,
  showPairing,
  showRoute,
  showRule,
  showRules,
  viewOf,
} from './rules.ts'
import { followWork, tellWork } from '../tasks/work.ts'
import type { WorkProgress } from '../../model/tasks/progress.ts'

const parkedShown = 20
/** Bounds the memory of `verify --json`. */
const differencesInJsonMax = 10_000

export interface AddFlags extends RemoteFlags, OffsiteFlags {
  readonly prefix?: string
  readonly twoWay?: boolean
  readonly deletes?: boolean
  readonly rate?: string
  readonly replace?: boolean
}

function parseRate(text: string | undefined): number {
  const rate = text === undefined ? 0 : parseBytes(text.replace(/\/s$/, ''))
  if (rate !== undefined && (text === undefined || rate >= 1024)) return rate
  throw new StoreError(
    'USAGE',
    `--rate ${quote(text ?? '')} is not a rate of at least 1KiB a second: write for example 20MiB`,
  )
}

async function allRules(run: Run): Promise<RuleView[]> {
  const { jobs } = run.store.admin
  const [list, lags] = await Promise.all([jobs.list(run.limits), jobs.lag(run.limits)])
  return list.jobs.flatMap((job) => {
    const lag = lags.find(({ kind, name }) => kind === job.kind && name === job.name)
    return job.kind === 'replication' && lag !== undefined ? viewOf(job, lag) : []
  })
}

async function ruleView(run: Run, bucket: string): Promise<RuleView> {
  const rule = (await allRules(run)).find((one) => one.bucket === bucket)
  if (rule === undefined) throw new StoreError('NOT_FOUND', `the rule of ${bucket} was removed meanwhile`)
  return rule
}

export async function add(run: Run, bucket: string, flags: AddFlags): Promise<void> {
  checkBucketName(bucket)
  const settings = {
    prefix: flags.prefix ?? '',
    twoWay: flags.twoWay === true,
    deletes: flags.deletes ?? !isS3Url(flags.to),
    bytesPerSecond: parseRate(flags.rate),
  }
  const progress = `see its progress with "holdfast replication status ${bucket}"`
  if (isS3Url(flags.to)) {
    await (await import('./offsite.ts')).addOffsite(run, bucket, settings, flags)
    const added = await ruleView(run, bucket)
    const what = `current objects are copied, ${settings.deletes ? 'and so are deletes' : 'and deletes are not (see --deletes)'}`
    return run.result(
      added,
      flags.replace === true ? `changed the rule of ${bucket}` : `added ${showRoute(added)}; ${what}\n${progress}`,
    )
  }
  if (
    (flags.awsProfile ?? flags.addressing ?? flags.allowExisting ?? flags.allowUnencrypted) !== undefined ||
    !flags.tags
  ) {
    throw new StoreError(
      'USAGE',
      'an option for S3 stores is given, but --to names a cluster: write https://HOST/BUCKET',
    )
  }
  const { remote, bucket: remoteBucket } = await chooseRemote(flags, run.surroundings)
  await suggestBucket(run, bucket, () => run.store.buckets.get(bucket, run.limits))
  const job = await withRemote(run, remote, async (store) => {
    await warnOfKmsKeys(run, store, flags.to)
    const sites = { source: { store: run.store, bucket }, destination: { store, bucket: remoteBucket } }
    const [rule, { signal }] = [{ ...settings, ...sites, remote, target: flags.to }, run.limits]
    return flags.replace === true ? replaceRule(rule, signal) : addRule(rule, { bytes: randomBytes }, signal)
  })
  if (flags.replace === true) return run.result(await ruleView(run, bucket), `changed the rule of ${bucket}`)
  if (!settings.twoWay && !stateOf(job).isMirror) {
    warn(
      run.surroundings,
      `${showName(flags.to)} is not empty. Its own objects stay, and "holdfast replication verify ${bucket}" lists them`,
    )
  }
  const rule = await ruleView(run, bucket)
  const readOnly = settings.twoWay ? '' : `; ${showName(flags.to)} is now read-only`
  run.result(rule, `added ${showRoute(rule)}${readOnly}\n${progress}`)
}

/** The rule's key need not have the right to read the other cluster's defaults. */
async function warnOfKmsKeys(run: Run, remote: Run['store'], target: string): Promise<void> {
  const namesAt = async (store: Run['store']): Promise<readonly string[]> =>
    (await store.admin.defaults.get(run.limits).catch(() => undefined))?.kmsKeys ?? []
  const here = await namesAt(run.store)
  const there = here.length === 0 ? [] : await namesAt(remote)
  const names = here.filter((name) => !there.includes(name)).join(' ')
  if (names === '') return
  const command = `holdfast defaults set --kms-key ${names}`
  warn(run.surroundings, `${showName(target)} stores aws:kms versions as SSE-S3 unless "${command}" was run there`)
}

function isCopyOf(...buckets: readonly string[]): (progress: WorkProgress) => boolean {
  return ({ work, subject }) => work === 'first copy' && buckets.includes(subject)
}

async function tellFirstCopies(run: Run, rules: readonly RuleView[]): Promise<void> {
  const buckets = rules.flatMap(({ state, bucket }) => (state === 'copying' ? bucket : []))
  if (buckets.length > 0) await tellWork(run, isCopyOf(...buckets))
}

export async function list(run: Run): Promise<void> {
  const rules = await allRules(run)
  run.result(rules, rules.length === 0 ? 'no rules: see "holdfast replication add --help"' : showRules(rules))
  await tellFirstCopies(run, rules)
}

export async function status(run: Run, bucket: string | undefined): Promise<void> {
  if (bucket === undefined) {
    const rules = await allRules(run)
    run.result(rules, rules.length === 0 ? 'no rules' : rules.map(showRule).join('\n\n'))
    return tellFirstCopies(run, rules)
  }
  const { job, pairing } = await findRule(run, bucket)
  if (job === undefined) return run.result({ bucket, ...pairing }, showPairing(bucket, pairing))
  const [rule, parkedChanges] = await Promise.all([ruleView(run, bucket), notesOf(run, job, 'parked')])
  const more =
    parkedChanges.length > parkedShown ? `\nand ${parkedChanges.length - parkedShown} more: --json lists all` : ''
  const parked = parkedChanges.length === 0 ? '' : `\n\n${showNotes(parkedChanges.slice(0, parkedShown))}${more}`
  run.result({ ...rule, role: pairing?.role ?? null, parkedChanges }, showRule(rule) + parked)
  await tellFirstCopies(run, [rule])
}

export async function pause(run: Run, bucket: string): Promise<void> {
  const job = await ownRule(run, bucket)
  if (!isAnswered(job, 'failover')) {
    throw new StoreError(
      'CONDITION_FAILED',
      'a failover is in progress, and a pause could leave both buckets read-only: wait for it',
    )
  }
  await run.store.admin.jobs.change(job, { paused: true }, run.limits)
  run.result(await ruleView(run, bucket), `paused the rule of ${bucket}; the feed keeps its changes`)
}

export async function resume(run: Run, bucket: string, { force }: { readonly force?: boolean }): Promise<void> {
  const job = await ownRule(run, bucket)
  const { held } = stateOf(job)
  if (held !== '' && force !== true) {
    const other =
      specOf(job).s3 === undefined
        ? 'promote the copy with "holdfast replication failover BUCKET --force" at its site'
        : 'restore the copy into a new bucket with "holdfast migrate start BUCKET --from URL/BUCKET"'
    throw new StoreError('CONDITION_FAILED', `${held}: add --force to continue without deleting anything, or ${other}`)
  }
  if (force === true) await request(operatorOf(run), job, 'force')
  else if (job.paused) await run.store.admin.jobs.change(job, { paused: false }, run.limits)
  run.result(await ruleView(run, bucket), `resumed the rule of ${bucket}`)
}

const differenceTexts = {
  missing: 'missing in the copy',
  extra: 'only in the copy',
  content: 'other content',
  attributes: 'other tags or lock',
  unrestorable: 'cannot be restored',
} as const

export async function verify(
  run: Run,
  bucket: string,
  flags: { readonly repair?: boolean; readonly delete?: boolean; readonly deep?: boolean },
): Promise<void> {
  if (flags.delete === true && flags.repair !== true) throw new StoreError('USAGE', '--delete needs --repair')
  const found = await ownRule(run, bucket)
  if (flags.deep === true && specOf(found).s3 === undefined) {
    throw new StoreError('USAGE', '--deep is for a copy in an S3 store: a cluster checks its own bytes')
  }
  const listed: Difference[] = []
  const show = (difference: Difference): void => {
    const { kind, key, versionId, reason } = difference
    const why = reason === undefined ? '' : `: ${showName(reason)}`
    if (!run.json)
      run.print(
        `${differenceTexts[kind]}: ${showName(key)}${versionId === 'null' ? '' : ` (version ${showName(versionId)})`}${why}`,
      )
    else if (listed.length < differencesInJsonMax) listed.push(difference)
  }
  const repaired = async (): Promise<Job> =>
    flags.repair === true
      ? followWork(run, isCopyOf(found.bucket), () => repairRule(operatorOf(run), found, flags.delete === true))
      : found
  const verified =
    specOf(found).s3 === undefined
      ? await withBothSites(run, found, async (sources) => {
          await atRemote(found.target, () => sources.in.store.replica.pairing(sources.in.bucket, run.limits))
          return verifyRule(operatorOf(run), await repaired(), sources, show)
        })
      : await (await import('./offsite.ts')).verifyOffsite(run, found, repaired, show, flags)
  const { compared, bytes, differences } = verified
  if ('withoutKmsKey' in verified && verified.withoutKmsKey !== undefined) {
    const why = '"holdfast defaults" at that site lists the names that it has not declared'
    warn(
      run.surroundings,
      `the copies of ${plural(verified.withoutKmsKey, 'version')} are SSE-S3, without their KMS key: ${why}`,
    )
  }
  const verdict = differences === 0 ? 'no differences' : plural(differences, 'difference')
  run.result(
    { bucket, ...verified, listed },
    `compared ${plural(compared, 'version')} (${showBytes(bytes)}): ${verdict}`,
  )
  if (differences > 0) throw new ExitWith(1)
}

export async function conflicts(run: Run, bucket: string, { clear }: { readonly clear?: boolean }): Promise<void> {
  const job = await ownRule(run, bucket)
  const kinds = ['conflict', 'stranded'] as const
  const notes = (await Promise.all(kinds.map((kind) => notesOf(run, job, kind)))).flat()
  const dropped = job.notes.conflict.dropped + job.notes.stranded.dropped
  if (dropped > 0) warn(run.surroundings, `${dropped} more did not fit into the list; their versions are kept too`)
  run.result(notes, notes.length === 0 ? 'no conflicts and no stranded writes' : showNotes(notes))
  if (clear === true) for (const clearNotes of kinds) await run.store.admin.jobs.change(job, { clearNotes }, run.limits)
}

async function forceFailover(run: Run, bucket: string): Promise<void> {
  const { pairing } = await findRule(run, bucket)
  if (pairing?.role !== 'replica') {
    throw new StoreError(
      'CONDITION_FAILED',
      `${bucket} is writable already: --force promotes a replica, so run it at the other site`,
    )
  }
  const promoted = await run.store.replica.promote(bucket, { ...run.limits, id: pairing.id, forced: true })
  const completeToMs = promoted.promotion?.completeToMs ?? promoted.completeToMs
  run.result(
    { bucket, primary: bucket, forced: true, completeToMs },
    `${bucket} is now writable; ${showCompleteTo(completeToMs)}\nwhen the other site returns, its later writes are listed and kept as non-current versions`,
  )
}

export async function failover(run: Run, bucket: string, { force }: { readonly force?: boolean }): Promise<void> {
  if (force === true) return forceFailover(run, bucket)
  const rule = await ownRule(run, bucket, '; if that site is lost, promote this copy with --force')
  const job = await plannedFailover(operatorOf(run), rule)
  const [primary, replica] = stateOf(job).direction === 'out' ? [bucket, job.target] : [job.target, bucket]
  run.result(
    { bucket, primary, forced: false, direction: stateOf(job).direction },
    `${showName(primary)} is now writable, and ${showName(replica)} is its read-only replica; nothing was lost`,
  )
}

export async function remove(run: Run, bucket: string, { force }: { readonly force?: boolean }): Promise<void> {
  const { job, pairing } = await findRule(run, bucket)
  if (job !== undefined && specOf(job).s3 === undefined) {
    try {
      await withBothSites(run, job, ({ in: { store, bucket: other } }) =>
        atRemote(job.target, () => store.replica.unpair(other, { ...run.limits, id: specOf(job).pairId })),
      )
    } catch (error) {
      const { code, message } = asStoreError(error, 'remove the rule')
      const later = `"holdfast replication rm ${specOf(job).remoteBucket}" there makes that bucket an ordinary one`
      if (force !== true && code !== 'NOT_FOUND') {
        throw new StoreError(code, `${message}; add --force to remove only this side`, { cause: error })
      }
      if (code !== 'NOT_FOUND') warn(run.surroundings, `${showName(job.target)} stays paired: ${later}`)
    }
  }
  if (job !== undefined) await run.store.admin.jobs.remove(job, run.limits)
  if (pairing !== undefined) await run.store.replica.unpair(bucket, { ...run.limits, id: pairing.id })
  run.result({ bucket, removed: true }, `${bucket} no longer replicates; all objects stay, and so does its change feed`)
}
