/** `erasure`: a bucket's erasure coding policy, and the progress of conversion. */

import type { Command } from 'commander'
import { parseBareNumber, parseDuration } from '../../config/units.ts'
import { sumSpace } from '../../model/disks/space.ts'
import { erasureLimits } from '../../model/erasure/scheme.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  runWithStore,
  suggestBucket,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, showBytes } from '../format.ts'
import { showAge, showErasureStatus, showPolicyOff, showPolicySet } from './text.ts'
import { usableDisks } from '../admin/space.ts'

/** Unlike a timeout, an age may be 0. Throws USAGE. */
function parseAge(text: string): number {
  const ms = parseBareNumber(text) === 0 ? 0 : parseDuration(text)
  if (ms === undefined) return parseTime(text, '--after')
  if (ms <= erasureLimits.afterMaxMs) return ms
  throw new StoreError(
    'USAGE',
    `--after ${quote(text)} is out of range: use 0s to ${showAge(erasureLimits.afterMaxMs)}`,
  )
}

async function setPolicy(run: Run, bucket: string, scheme: string, after: string | undefined): Promise<void> {
  const afterMs = after === undefined ? undefined : parseAge(after)
  const result = await run.store.erasure.set(bucket, scheme, { ...run.limits, afterMs })
  for (const warning of result.warnings) warn(run.surroundings, warning)
  run.result(result, showPolicySet(result))
}

async function turnOff(run: Run, bucket: string): Promise<void> {
  const result = await run.store.erasure.off(bucket, run.limits)
  if (result.neededBytes > 0) await warnIfTooFull(run, result.neededBytes)
  run.result(result, showPolicyOff(result))
}

async function warnIfTooFull(run: Run, neededBytes: number): Promise<void> {
  // The policy is already off, so a status that cannot be read must not fail the command.
  const status = await run.store.admin.status(run.limits).catch(() => undefined)
  const disks = usableDisks(status?.nodes ?? [])
  const { freeForNewBytes } = sumSpace(disks)
  if (disks.length === 0 || freeForNewBytes >= neededBytes) return
  const sizes = `the replicas need ${showBytes(neededBytes)}, and only ${showBytes(freeForNewBytes)} is free`
  warn(run.surroundings, `${sizes}: add disks, or set the policy again`)
}

async function showStatus(run: Run, bucket: string | undefined): Promise<void> {
  const read = () => run.store.erasure.status(bucket, run.limits)
  const status = await (bucket === undefined ? read() : suggestBucket(run, bucket, read))
  run.result(status, showErasureStatus(status))
}

export function addErasureCommands(program: Command, surroundings: Surroundings): void {
  const erasure = program
    .command('erasure')
    .description('store large objects in about half the space, with erasure coding')
  withCommon(erasure.command('set'))
    .description("store a bucket's objects as stripes, and show which failures they survive")
    .argument('<bucket>', 'a bucket, or .volumes for all block volumes')
    .argument('<scheme>', 'K+M: K data chunks and M parity chunks on K+M nodes or disks, of which any M may be lost')
    .option(
      '--after <time>',
      'keep replicas until this age; 0s: code puts at once (default: as before, or 0s; 1h for .volumes and below cluster version 7)',
    )
    .addHelpText(
      'after',
      examples(
        'holdfast erasure set photos 4+2',
        'holdfast erasure set backups 6+3 --after 1d',
        'holdfast erasure set .volumes 4+2 --after 7d',
      ),
    )
    .action((bucket: string, scheme: string, flags: CommonOptions & { after?: string }) =>
      runWithStore(surroundings, flags, (run) => setPolicy(run, bucket, scheme, flags.after)),
    )
  withCommon(erasure.command('off <bucket>'))
    .description("return a bucket's data to replicas in the background")
    .addHelpText('after', examples('holdfast erasure off photos'))
    .action((bucket: string, flags: CommonOptions) => runWithStore(surroundings, flags, (run) => turnOff(run, bucket)))
  withCommon(erasure.command('status [bucket]'))
    .description('show the data that is coded, pending and skipped, and the space saved')
    .addHelpText('after', examples('holdfast erasure status', 'holdfast erasure status photos --json'))
    .action((bucket: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, (run) => showStatus(run, bucket)),
    )
}
