/** The handlers of the calls on multipart uploads. A part is committed like an object (../rpc/data/write-calls.ts). */

import type { Command } from '../../core/meta/schema/commands.ts'
import { tableIdAt } from '../../core/meta/uploads/uploads.ts'
import { withNearVersion } from '../replica/near-version.ts'
import type { Caller } from '../rpc/callers.ts'
import { committedEntry } from '../rpc/data/entries.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../rpc/deps.ts'
import { withStorableChecksum } from '../rpc/proposals.ts'
import { finish, proposeTo, unexpected } from '../rpc/propose.ts'
import { withDataKey, wrapClusterKey } from '../state/object-keys.ts'
import { findUpload, listParts, listUploads, manifestParts, seekManifest, uploadEntry } from './reads.ts'
import { withWriter, writerOf } from '../usage/writer.ts'
import { toCompleteUpload, toCreateUpload, toUploadName } from './requests.ts'
import { withSourceIps } from '../feed/source-ips.ts'
import { keyRingOf } from '../keys/ring.ts'
import { watchWrite } from '../alerts/mass-delete/calls.ts'
import { settleKmsKey } from '../keys/kms-labels.ts'

export type UploadCall =
  | 'createUpload'
  | 'getUpload'
  | 'listParts'
  | 'completeUpload'
  | 'abortUpload'
  | 'listUploads'
  | 'manifestParts'
  | 'seekManifest'

/** `linearizable` resolves when everything acknowledged before the call is applied locally. */
export function createUploadCalls(
  deps: HandlerDeps,
  linearizable: (caller: Caller) => Promise<void>,
): Pick<MetaCalls, UploadCall> {
  const { env } = deps
  const { queries } = deps.machine
  const sumInto = env.hasher.sumInto.bind(env.hasher)
  const write = async (command: Command, ticket: Ticket | undefined, caller: Caller) => {
    const reply = await proposeTo(deps, command, ticket, caller)
    const [object] = reply.kind === 'committed' ? reply.objects : []
    if (reply.kind !== 'committed' || object === undefined) throw unexpected(reply)
    return { reply, object, facts: reply.facts?.[0] }
  }
  const ring = keyRingOf(env.security, deps.machine.points)
  const read =
    <Request, Reply>(answer: (from: typeof queries, request: Request, caller: Caller) => Promise<Reply>) =>
    async (request: Request, _ticket: Ticket | undefined, caller: Caller): Promise<Reply> => {
      await linearizable(caller)
      return answer(queries, request, caller)
    }
  return {
    createUpload: async (request, ticket, caller) => {
      if (request.imported) await withNearVersion(queries, request, request.imported)
      settleKmsKey(deps, request)
      wrapClusterKey(ring, request.attributes?.encryption)
      const writer = writerOf(deps, request.attributes, caller)
      const given = withWriter(toCreateUpload(request, env.clock.wallMs(), caller), writer)
      const command = { ...given, attributes: withStorableChecksum(given.attributes, deps.machine.cluster()?.version) }
      const { version, modifiedMs } = (await write(command, ticket, caller)).object
      const id = tableIdAt(version, command.commitId)
      return uploadEntry({ key: command.key, id, record: { ...command, createdMs: modifiedMs } })
    },
    getUpload: read(async (from, request) => {
      const entry = uploadEntry(await findUpload(from, toUploadName(request)), true)
      return { ...entry, attributes: withDataKey(ring, entry.attributes ?? {}) }
    }),
    listParts: read(listParts),
    completeUpload: async (request, ticket, caller) => {
      if (request.imported) await withNearVersion(queries, toUploadName(request.upload), request.imported)
      const given = toCompleteUpload(request, env.clock.wallMs(), sumInto)
      const command = { ...given, digests: withStorableChecksum(given.digests, deps.machine.cluster()?.version) }
      const { reply, object, facts } = await write(
        withSourceIps(deps, command, [request.sourceIp], caller),
        ticket,
        caller,
      )
      watchWrite(deps, reply, caller, request.signer)
      return committedEntry(object, facts)
    },
    abortUpload: async (request, ticket, caller) =>
      finish(
        proposeTo(
          deps,
          { kind: 'abortMultipart', nowMs: env.clock.wallMs(), ...toUploadName(request) },
          ticket,
          caller,
        ),
      ),
    listUploads: read(listUploads),
    manifestParts: read(manifestParts),
    // A completed table never changes, so only a failure needs the barrier.
    seekManifest: (request, ticket, caller) =>
      seekManifest(queries, request).catch(() => read(seekManifest)(request, ticket, caller)),
  }
}
