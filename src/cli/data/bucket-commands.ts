/** `holdfast bucket`: shows and changes the settings of a bucket. */

import { Argument, type Command, Option } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { retentionModes, type RetentionMode } from '../../model/objects/attributes.ts'
import { checkBucketChange } from '../../model/objects/check-settings.ts'
import { quote } from '../../model/names.ts'
import { feedDefault, feedLimits } from '../../model/replication/changes.ts'
import { mergeVersion } from '../../model/replication/pairing.ts'
import type { BucketChange, BucketDetails, CorsRule } from '../../sdk/api/bucket-types.ts'
import { collect } from '../access/users.ts'
import { describeSettings, minioCompatibleEffects } from '../bucket-settings.ts'
import {
  type CommonOptions,
  parseTime,
  orApplied,
  type Run,
  runWithStore,
  suggestBucket,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, showName, table } from '../format.ts'
import { parseDays, parseOrigin, withOrigins, withUploadRule } from './bucket-rules.ts'
import { inputName, readText } from './local/text.ts'
import { addBucketUndoCommand } from '../undo/period.ts'

type DocumentSetting = 'lifecycle' | 'cors' | 'policy'

interface LockFlags extends CommonOptions {
  readonly mode?: RetentionMode
  readonly days?: string
  readonly years?: string
  readonly yes?: boolean
}

interface FeedFlags extends CommonOptions {
  readonly maxAge?: string
  readonly maxChanges?: string
}

interface DocumentFlags extends CommonOptions {
  readonly remove?: boolean
  readonly activate?: boolean
  readonly allow?: readonly string[]
  readonly abortUploads?: string
}

function show(run: Run, details: BucketDetails): void {
  const facts = [['bucket', details.name], ...describeSettings(details).map(([name, text]) => [name, showName(text)])]
  run.result(details, table([], facts))
}

function read(run: Run, bucket: string): Promise<BucketDetails> {
  return suggestBucket(run, bucket, () => run.store.buckets.get(bucket, run.limits))
}

function configure(surroundings: Surroundings, flags: CommonOptions, bucket: string, change: unknown): Promise<void> {
  checkBucketChange(change)
  return runWithStore(surroundings, flags, async (run) => {
    const changing = suggestBucket(run, bucket, () => run.store.buckets.configure(bucket, change, run.limits))
    show(run, await orApplied(run, changing, { name: bucket }, `changed bucket ${bucket}`))
    if (change.minioCompatible) warn(surroundings, `in ${bucket}, ${minioCompatibleEffects}`)
    if (typeof change.policy !== 'string') return
    // The policy is stored, even if only a newer cluster than this client can parse it.
    const warnings = await run.store.access.policies.validate(change.policy, { bucket }).catch(() => [])
    for (const line of warnings) warn(surroundings, showName(line))
  })
}

/** As `aws s3api get-bucket-cors` prints it. */
function corsDocument(rules: readonly CorsRule[]): object {
  const CORSRules = rules.map((rule) => ({
    ID: rule.id,
    AllowedOrigins: rule.origins,
    AllowedMethods: rule.methods,
    AllowedHeaders: rule.headers.length > 0 ? rule.headers : undefined,
    ExposeHeaders: rule.exposeHeaders.length > 0 ? rule.exposeHeaders : undefined,
    MaxAgeSeconds: rule.maxAgeSeconds,
  }))
  return { CORSRules }
}

async function readSetting(surroundings: Surroundings, name: DocumentSetting, given: string): Promise<unknown> {
  // awscli names a file this way.
  const file = given.replace(/^file:\/\/(?=.)/, '')
  const text = await readText(surroundings, file)
  if (name === 'policy') return text
  const { parseCors, parseLifecycle } = await import('../../sdk/apply/bucket-rules.ts')
  return (name === 'cors' ? parseCors : parseLifecycle)(text, inputName(file))
}

function lockChange({ mode, days, years, yes }: LockFlags): BucketChange {
  if ((mode === undefined) !== ((days ?? years) === undefined)) {
    throw new StoreError('USAGE', 'a default retention needs --mode, and --days or --years')
  }
  if (yes !== true) {
    throw new StoreError(
      'CONDITION_FAILED',
      'not done: object lock and versioning can never be turned off again: give --yes',
    )
  }
  const period = days === undefined ? { years: Number(years) } : { days: Number(days) }
  return { versioning: 'Enabled', objectLock: mode === undefined ? {} : { defaultRetention: { mode, ...period } } }
}

function parseFeedAge(text: string): number {
  const ms = Math.round(parseTime(text, '--max-age', feedLimits.ageMaxMs))
  if (ms >= feedLimits.ageMinMs) return ms
  throw new StoreError('USAGE', `--max-age ${quote(text)} is too short: use at least ${feedLimits.ageMinMs / 1000}s`)
}

function parseFeedCount(text: string): number {
  if (/^[1-9][0-9]*$/.test(text) && Number(text) <= feedLimits.changesMax) return Number(text)
  throw new StoreError('USAGE', `--max-changes ${quote(text)} is not a count: use 1 to ${feedLimits.changesMax}`)
}

function feed(surroundings: Surroundings, bucket: string, state: string | undefined, flags: FeedFlags): Promise<void> {
  const given = {
    ...(flags.maxAge !== undefined && { maxAgeMs: parseFeedAge(flags.maxAge) }),
    ...(flags.maxChanges !== undefined && { maxChanges: parseFeedCount(flags.maxChanges) }),
  }
  const count = Object.keys(given).length
  if (state !== 'on' && count > 0) throw new StoreError('USAGE', '--max-age and --max-changes need the state "on"')
  if (state === 'off') return configure(surroundings, flags, bucket, { feed: null })
  if (count === 2) return configure(surroundings, flags, bucket, { feed: given })
  return runWithStore(surroundings, flags, async (run) => {
    const details = await read(run, bucket)
    if (state === undefined) return show(run, details)
    // The defaults could be lower than the limits in force, and would then discard changes.
    if (details.hidden?.includes('feed')) {
      const advice = 'give both --max-age and --max-changes'
      throw new StoreError('PERMISSION_DENIED', `you may not read the feed limits of ${bucket}: ${advice}`)
    }
    const change = { feed: { ...(details.config.feed ?? feedDefault), ...given } }
    show(run, await run.store.buckets.configure(bucket, change, run.limits))
  })
}

/** Rules that are set at cluster version 4 also run in a replica, so this sets them again. */
async function activate(run: Run, bucket: string, rules: BucketChange): Promise<void> {
  if ((await run.store.admin.status(run.limits)).clusterVersion < mergeVersion) {
    throw new StoreError(
      'INCOMPATIBLE_VERSION',
      `lifecycle rules run in a replica from cluster version ${mergeVersion}: run "holdfast upgrade"`,
    )
  }
  show(run, await run.store.buckets.configure(bucket, rules, run.limits))
}

/** For --allow and --abort-uploads, which keep the other rules. */
function addRule(
  surroundings: Surroundings,
  bucket: string,
  name: DocumentSetting,
  flags: DocumentFlags,
): Promise<void> {
  const [origins, days] = [flags.allow?.map(parseOrigin) ?? [], parseDays(flags.abortUploads ?? '1')]
  return runWithStore(surroundings, flags, async (run) => {
    const { config, hidden, allowsAllOrigins } = await read(run, bucket)
    if (hidden?.includes(name)) throw new StoreError('PERMISSION_DENIED', `you may not read the rules of ${bucket}`)
    const change =
      name === 'cors' ? { cors: withOrigins(config, origins) } : { lifecycle: withUploadRule(config, days) }
    show(run, await run.store.buckets.configure(bucket, change, run.limits))
    if (name === 'cors' && allowsAllOrigins && config.cors === undefined && !origins.includes('*'))
      warn(surroundings, `${bucket} had MinIO's default origins, and now allows only these. --remove goes back`)
  })
}

function addDocumentCommand(parent: Command, surroundings: Surroundings, name: DocumentSetting, what: string): Command {
  return withCommon(parent.command(`${name} <bucket> [file]`))
    .description(`print the ${what} as JSON, or set it from a file (- for stdin)`)
    .option('--remove', `remove the ${what}`)
    .action(async (bucket: string, file: string | undefined, flags: DocumentFlags) => {
      if ((flags.allow ?? flags.abortUploads) !== undefined) {
        if (file !== undefined)
          throw new StoreError('USAGE', 'a file replaces all rules: give it without a further rule')
        return addRule(surroundings, bucket, name, flags)
      }
      if (flags.activate === true && file !== undefined)
        throw new StoreError('USAGE', 'give a file or --activate, not both')
      if (flags.remove === true && file !== undefined)
        throw new StoreError('USAGE', 'give a file or --remove, not both')
      if (flags.remove === true) return configure(surroundings, flags, bucket, { [name]: null })
      if (file !== undefined) {
        return configure(surroundings, flags, bucket, { [name]: await readSetting(surroundings, name, file) })
      }
      return runWithStore(surroundings, flags, async (run) => {
        const { config, hidden } = await read(run, bucket)
        if (hidden?.includes(name))
          throw new StoreError('PERMISSION_DENIED', `you may not read the ${what} of ${bucket}`)
        const value = config[name]
        if (value === undefined) throw new StoreError('NOT_FOUND', `bucket ${bucket} has no ${what}`)
        if (flags.activate === true) return activate(run, bucket, { [name]: value })
        const document: unknown =
          typeof value === 'string' ? JSON.parse(value) : name === 'cors' ? corsDocument(config.cors ?? []) : value
        run.result(document, JSON.stringify(document, null, 2))
      })
    })
}

export function addBucketCommands(program: Command, surroundings: Surroundings): void {
  const parent = program
    .command('bucket')
    .description(
      'show and set versioning, undo, encryption, object lock, lifecycle, CORS, the policy and the change feed',
    )
  withCommon(parent.command('show <bucket>'))
    .description('show the owner and the settings of a bucket')
    .action((bucket: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => show(run, await read(run, bucket))),
    )
  withCommon(parent.command('versioning <bucket>'))
    .addArgument(new Argument('<state>').choices(['on', 'suspended']))
    .description('keep replaced and removed objects as versions; suspending it keeps the existing versions')
    .action((bucket: string, state: string, flags: CommonOptions) =>
      configure(surroundings, flags, bucket, { versioning: state === 'on' ? 'Enabled' : 'Suspended' }),
    )
  addBucketUndoCommand(parent, surroundings)
  withCommon(parent.command('encryption <bucket>'))
    .addArgument(new Argument('<state>').choices(['on', 'off']))
    .description("encrypt new objects under the cluster's master key; stored objects stay as they are")
    .action((bucket: string, state: string, flags: CommonOptions) =>
      configure(surroundings, flags, bucket, { encryption: state === 'on' ? 'cluster' : null }),
    )
  withCommon(parent.command('minio-compatible <bucket>'))
    .addArgument(new Argument('<state>').choices(['on', 'off']))
    .description(`answer S3 requests as MinIO does: ${minioCompatibleEffects}`)
    .action((bucket: string, state: string, flags: CommonOptions) =>
      configure(surroundings, flags, bucket, { minioCompatible: state === 'on' || null }),
    )
  withCommon(parent.command('lock <bucket>'))
    .description('turn on object lock and versioning permanently, and replace the default retention')
    .addOption(new Option('--mode <mode>', 'default retention of new versions (default: none)').choices(retentionModes))
    .addOption(new Option('--days <n>', 'period of the default retention').conflicts('years'))
    .option('--years <n>', 'the same in years')
    .option('--yes', 'confirm that this cannot be undone')
    .addHelpText('after', examples('holdfast bucket lock backups --mode GOVERNANCE --days 30 --yes'))
    .action((bucket: string, flags: LockFlags) => configure(surroundings, flags, bucket, lockChange(flags)))
  withCommon(parent.command('feed <bucket>'))
    .addArgument(new Argument('[state]').choices(['on', 'off']))
    .description('keep the changes of a bucket for "holdfast watch"; off discards them')
    .option('--max-age <time>', 'trim older changes (default: as it is, or 7d)')
    .option('--max-changes <n>', 'keep at most this many changes (default: as it is, or 1000000)')
    .addHelpText('after', examples('holdfast bucket feed photos on --max-age 24h'))
    .action((bucket: string, state: string | undefined, flags: FeedFlags) => feed(surroundings, bucket, state, flags))
  addDocumentCommand(parent, surroundings, 'lifecycle', 'lifecycle configuration')
    .addOption(new Option('--activate', 'let the dormant rules of a replica delete its copies').conflicts('remove'))
    .addOption(
      new Option(
        '--abort-uploads <days>',
        'add a rule that aborts multipart uploads this long after their start',
      ).conflicts(['remove', 'activate']),
    )
  addDocumentCommand(parent, surroundings, 'cors', 'CORS configuration')
    .addOption(
      new Option(
        '--allow <origin>',
        'add a rule that lets the pages of this origin upload and download; may be repeated',
      )
        .argParser(collect)
        .conflicts('remove'),
    )
    .addHelpText('after', examples('holdfast bucket cors photos --allow https://app.example.com'))
  addDocumentCommand(parent, surroundings, 'policy', 'bucket policy')
}
