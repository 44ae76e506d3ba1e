/** Options shared by all commands that store objects. */

import type { Command } from 'commander'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { writeConcerns } from '../model/states.ts'
import type { PutOptions, WriteConcern } from '../sdk/api/types.ts'
import type { CommonOptions } from './context.ts'

export interface PutFlags extends CommonOptions {
  readonly replicas?: string
  readonly write?: string
  readonly ifAbsent?: boolean
  readonly ifMatch?: string
  readonly type?: string
  readonly metadata?: readonly string[]
}

/** Converts the flags to SDK options. Throws USAGE. */
export function putOptions(flags: PutFlags): PutOptions {
  const { replicas, write } = flags
  if (replicas !== undefined && !/^[1-8]$/.test(replicas)) {
    throw new StoreError('USAGE', `--replicas ${quote(replicas)} is out of range: use 1 to 8`)
  }
  if (write !== undefined && !writeConcerns.some((concern) => concern === write)) {
    throw new StoreError('USAGE', `--write ${quote(write)} is unknown: use ${writeConcerns.join(', ')}`)
  }
  const metadata: Record<string, string> = {}
  for (const pair of flags.metadata ?? []) {
    const at = pair.indexOf('=')
    if (at < 1) throw new StoreError('USAGE', `--metadata ${quote(pair)} is not name=value`)
    metadata[pair.slice(0, at)] = pair.slice(at + 1)
  }
  return {
    replicas: replicas === undefined ? undefined : Number(replicas),
    write: write as WriteConcern | undefined,
    ifAbsent: flags.ifAbsent,
    ifMatch: flags.ifMatch,
    contentType: flags.type,
    metadata,
  }
}

export function withPutOptions(command: Command): Command {
  return command
    .option('--replicas <n>', 'replicas of each chunk, 1 to 8 (default: 3)')
    .option(
      '--write <concern>',
      'replicas that must be on disk before a write succeeds: all, quorum or one (default: quorum)',
    )
    .option('--if-absent', 'only when the target object does not exist')
    .option('--if-match <etag>', 'only when the target object has this etag or version')
    .option('--type <mime>', 'content type')
    .option('--metadata <name=value...>', 'user metadata; give it last, because it consumes all following arguments')
}
