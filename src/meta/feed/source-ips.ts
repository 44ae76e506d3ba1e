/** Adds the clients' addresses to a command, for the change feed. */

import { plainAddress } from '../../core/auth/ip-address.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { peerIpOf } from '../../model/address.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'

const sourceIpVersion = 4

type ObjectWrite = Extract<Command, { kind: 'commit' | 'commitObjects' | 'removeObjects' | 'completeUpload' }>

/**
 * `named` has the address that the request gives for each operation, or an empty text. A user cannot name an address, and
 * is recorded with that of its connection. A command for buckets without a feed stays as it is.
 */
export function withSourceIps<Write extends ObjectWrite>(
  { machine }: Pick<HandlerDeps, 'machine'>,
  command: Write,
  named: readonly string[],
  { principal, peer }: Caller,
): Write {
  if ((machine.cluster()?.version ?? 0) < sourceIpVersion) return command
  if (targetsOf(command).every(({ bucket }) => machine.points.bucketSettings(bucket).feed === undefined)) return command
  const sourceIps = named.map(
    (one) => plainAddress(one === '' || principal.kind === 'user' ? peerIpOf(peer) : one) ?? '',
  )
  return { ...command, sourceIps }
}

function targetsOf(command: ObjectWrite): readonly { readonly bucket: string }[] {
  return 'operations' in command ? command.operations : [command]
}
