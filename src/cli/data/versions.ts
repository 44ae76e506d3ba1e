/** The versions of objects: `ls --versions`, `stat` and `rm` with `--version-id`, and `revert`. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import type { PageOptions, VersionEntry } from '../../sdk/api/object-types.ts'
import { parseObject, type Run, runWithStore, suggestBucket, type Surroundings, withCommon } from '../context.ts'
import { examples, showBytes, showName, showTime, table } from '../format.ts'
import { checkedUtf8 } from './local/names.ts'
import { atOption } from './rewind/past.ts'
import { revertTo, type RewindFlags } from './rewind/revert.ts'

interface VersionName {
  readonly bucket: string
  readonly key: string
  readonly versionId: string
}

type Listed = { readonly bucket: string } & (
  | (VersionEntry & { readonly isPrefix: false })
  | { readonly isPrefix: true; readonly key: string }
)

/** Refuses an empty id, which is what an unset shell variable gives, and which would mean the current version. */
export function versionIdOption(description: string): Option {
  return new Option('--version-id <id>', description).argParser((text) => {
    if (isVersionId(text)) return text
    throw new InvalidArgumentError('Use an id that "holdfast ls --versions" shows')
  })
}

function showVersion({ bucket, key, versionId }: VersionName): string {
  return `version ${versionId} of ${bucket}/${showName(key)}`
}

/** False also if the cluster does not tell. */
export function hasVersioning(run: Run, bucket: string): Promise<boolean> {
  return run.store.buckets.get(bucket, run.limits).then(
    ({ config }) => config.versioning !== undefined,
    () => false,
  )
}

/** Keys and common prefixes in byte order, and the newest version of each key first. */
export async function* versionsBelow(
  run: Run,
  bucket: string,
  options: PageOptions,
): AsyncGenerator<Listed, void, void> {
  let from = {}
  for (;;) {
    const { entries, prefixes, next } = await run.store.listVersions(bucket, { ...run.limits, ...options, ...from })
    const listed: Listed[] = [
      ...entries.map((entry) => ({ isPrefix: false as const, bucket, ...entry })),
      ...prefixes.map((key) => ({ isPrefix: true as const, bucket, key })),
    ]
    yield* listed.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)))
    if (next === undefined) return
    from = { after: next.after, afterVersionId: next.id }
  }
}

function columnsOf(entry: Listed): [size: string, time: string, id: string, state: string] {
  if (entry.isPrefix) return ['', '', '', '']
  const size = entry.isDeleteMarker ? 'deleted' : showBytes(entry.size)
  return [size, showTime(entry.modifiedMs), entry.versionId, entry.isLatest ? 'latest' : '']
}

export async function printVersions(run: Run, entries: AsyncIterable<Listed>): Promise<void> {
  const timeWidth = showTime(1).length
  for await (const entry of entries) {
    const [size, time, id, state] = columnsOf(entry)
    const columns = [size.padStart(10), time.padEnd(timeWidth), id.padEnd(16), state.padEnd(6), showName(entry.key)]
    await run.surroundings.writeOut(Buffer.from(`${columns.join('  ')}\n`))
  }
}

export async function statVersion(run: Run, { bucket, key, versionId }: VersionName): Promise<void> {
  const head = await suggestBucket(run, bucket, () => run.store.head(bucket, key, { ...run.limits, versionId }))
  const { retention } = head
  const named = (kind: string, values: Readonly<Record<string, string>> = {}): string[][] =>
    Object.entries(values).map(([name, value]) => [`${kind} ${showName(name)}`, showName(value)])
  const facts = [
    ['object', `${bucket}/${showName(key)}`],
    ['version id', versionId],
    ['size', `${showBytes(head.size)} (${head.size} bytes)`],
    ['etag', head.etag],
    ['modified', `${showTime(head.modifiedMs)} UTC`],
    ['type', showName(head.contentType)],
    ...(head.encryption === undefined ? [] : [['encryption', `${head.encryption} key`]]),
    ...(head.kms === undefined ? [] : [['KMS key', head.kms.keyId]]),
    ...(retention === undefined ? [] : [['retention', `${retention.mode} until ${showTime(retention.untilMs)} UTC`]]),
    ...(head.legalHold === true ? [['legal hold', 'on']] : []),
    ...named('meta', head.metadata),
    ...named('tag', head.tags),
  ]
  run.result(head, table([], facts))
}

export async function removeVersion(
  run: Run,
  name: VersionName,
  { dryRun, bypassGovernance }: { readonly dryRun?: boolean; readonly bypassGovernance?: boolean },
): Promise<void> {
  const { bucket, key, versionId } = name
  // The store counts a missing version as removed, which would hide a mistyped id.
  await suggestBucket(run, bucket, () =>
    run.store.head(bucket, key, { ...run.limits, versionId }).catch((error: StoreError) => {
      if (error.code !== 'PERMISSION_DENIED' && error.details.reason !== 'delete-marker') throw error
    }),
  )
  if (dryRun === true) return run.result({ ...name, removed: false, dryRun }, `would remove ${showVersion(name)}`)
  const [outcome] = await run.store.remove(bucket, [{ key, versionId }], { ...run.limits, bypassGovernance })
  if (isStoreError(outcome)) throw outcome
  run.result({ ...name, removed: true }, `removed ${showVersion(name)}`)
}

async function revert(run: Run, name: VersionName, dryRun: boolean): Promise<void> {
  const { bucket, key, versionId } = name
  await suggestBucket(run, bucket, () => run.store.head(bucket, key, { ...run.limits, versionId }))
  if (dryRun) return run.result({ bucket, key, from: versionId, dryRun }, `would make ${showVersion(name)} current`)
  const result = await run.store.copy(name, { bucket, key }, run.limits)
  run.result(
    { ...result, from: versionId },
    `${showVersion(name)} is current again, as version ${result.versionId ?? 'null'}`,
  )
}

function parseVersion(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Use the number that the plan printed')
}

export function addRevertCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('revert <object>'))
    .description('return an object, a prefix or a bucket to an earlier state, also after a delete or an overwrite')
    .addOption(
      versionIdOption('the version of one object to bring back').conflicts(['at', 'deleteNewer', 'skipAfter', 'into']),
    )
    .addOption(atOption('return bucket[/prefix] to this time'))
    .option('--yes', 'with --at: apply the plan')
    .option('--delete-newer', 'with --at: delete objects that did not exist then')
    .option('--into <bucket>', 'with --at: bring a removed bucket back under this new name')
    .option(
      '--skip-after <number>',
      'with --at: skip keys that changed after the plan that printed this number',
      parseVersion,
    )
    .option('--dry-run', 'show what would be done, and change nothing')
    .addHelpText(
      'after',
      examples(
        'holdfast revert photos/2026 --at 2h',
        'holdfast revert photos --at 2h --into photos-old',
        'holdfast revert photos/cat.jpg --version-id 000000000000002a',
      ),
    )
    .action((target: string, flags: RewindFlags & { readonly versionId?: string; readonly at?: string }) => {
      const { at, versionId } = flags
      if (at !== undefined)
        return runWithStore(surroundings, flags, (run) => revertTo(run, checkedUtf8(target), at, flags))
      if (versionId === undefined) throw new StoreError('USAGE', 'give --at TIME, or --version-id ID for one object')
      const name = { ...parseObject(checkedUtf8(target)), versionId }
      return runWithStore(surroundings, flags, (run) => revert(run, name, flags.dryRun === true))
    })
}
