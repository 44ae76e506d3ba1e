/** The admin calls for the replicated CA and for join tokens. */

import { isMasterKeyExported } from '../keys/exported.ts'
import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import { readAuthority, readTokens } from '../../core/meta/machines/read.ts'
import { tokenState } from '../../core/meta/machines/tokens.ts'
import { enrollmentLimits, machineRoles, witnessMachineVersion } from '../../model/enrollment/machines.ts'
import { isTokenId } from '../../model/enrollment/token.ts'
import { StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import { quote } from '../../model/names.ts'
import { nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo, requireLeader } from '../rpc/propose.ts'
import type { MetaPoints } from '../state/queries.ts'
import { type EnrollmentDeps, requireSecured } from './deps.ts'
import { sealAuthority } from './sealed-key.ts'
import { creatorOf, isOrphaned } from './token-creators.ts'
import { nonceBytes } from '../keys/seal.ts'

type Calls = Pick<MetaCalls, 'importAuthority' | 'noteMasterKeyExport' | 'createToken' | 'listTokens' | 'revokeToken'>

const pemCharactersMax = 65_536

export function createEnrollmentCalls(deps: EnrollmentDeps, barrier: (caller: Caller) => Promise<void>): Calls {
  const { points } = deps.machine
  const now = (): number => deps.env.clock.wallMs()
  return {
    importAuthority: async (request, _ticket, caller) => {
      requireLeader(deps)
      await barrier(caller)
      return importAuthority(deps, request, caller)
    },
    noteMasterKeyExport: async ({ check }, _ticket, caller) => {
      if (!/^[0-9a-f]{16}$/.test(check)) throw invalid('the check value of a master key has 16 hex digits')
      return await finish(proposeTo(deps, { kind: 'noteMasterKeyExport', nowMs: now(), check }, undefined, caller))
    },
    createToken: async (request, _ticket, caller) => {
      const { id, secretHash } = request
      checkTokenId(id)
      if (secretHash.length !== 32) throw invalid('field secret_hash must have 32 bytes')
      const role = nameOf(request.role, machineRoles, 'role')
      const limits = { ttlMs: safeCounter(request.ttlMs, 'ttl_ms'), usesMax: safeCounter(request.usesMax, 'uses_max') }
      requireLeader(deps)
      const { driver } = requireSecured(deps)
      // A member of an older release could not decode the role.
      if (role === 'witness') requireVersion(witnessMachineVersion, deps.machine.cluster()?.version ?? 0)
      const token = { id, secretHash, role, ...limits, creator: creatorOf(points, caller.principal) }
      await proposeTo(deps, { kind: 'createToken', nowMs: now(), ...token }, undefined, caller)
      return {
        caHash: driver.hashOf(mustHaveAuthority(points.records).cert),
        expiresMs: readTokens(points.records).find((one) => one.id === id)?.expiresMs ?? 0,
      }
    },
    listTokens: async (_request, _ticket, caller) => {
      requireLeader(deps)
      await barrier(caller)
      // A restored leader answers reads before it has applied the entry that voids the tokens.
      if (deps.replicator.clusterIncarnation() > (deps.machine.cluster()?.incarnation ?? 1)) return { tokens: [] }
      const tokens = readTokens(points.records).map((token) => ({
        ...token,
        state: isOrphaned(points, token, now()) ? 'revoked' : tokenState(token, now()),
        createdBy: token.creator?.user?.name ?? '',
      }))
      return { tokens }
    },
    revokeToken: async ({ name: id }, _ticket, caller) => {
      checkTokenId(id)
      return await finish(proposeTo(deps, { kind: 'revokeToken', nowMs: now(), id }, undefined, caller))
    },
  }
}

function invalid(message: string): StoreError {
  return new StoreError('INVALID_ARGUMENT', message)
}

/** The text is not repeated, because it may be a whole token. */
function checkTokenId(id: string): void {
  if (!isTokenId(id)) throw invalid('a token id has 12 hex digits: "holdfast token ls" lists them')
}

async function importAuthority(
  deps: EnrollmentDeps,
  request: holdfast.v1.ImportAuthorityRequest,
  caller: Caller,
): Promise<holdfast.v1.Empty.$Properties> {
  const secured = requireSecured(deps)
  if (deps.env.security?.mode() !== 'required') {
    throw new StoreError('CONDITION_FAILED', 'the CA needs the mode required: run "holdfast security set required"')
  }
  if (request.ca === '' || request.caKey === '') throw invalid('an import needs the CA and its key')
  if (request.ca.length + request.caKey.length > pemCharactersMax) throw invalid('the CA and its key exceed 64 KiB')
  const { points } = deps.machine
  const before = readAuthority(points.records)
  const { certificateMsDefault, certificateMsMin, certificateMsMax } = enrollmentLimits
  const certificateMs =
    safeCounter(request.certificateMs, 'certificate_ms') || (before?.certificateMs ?? certificateMsDefault)
  if (certificateMs < certificateMsMin || certificateMs > certificateMsMax) {
    throw invalid('certificates must last from 10 s to 3650 days')
  }
  const missing = [request.adminKeyId, request.s3KeyId].find((id) => id !== '' && points.accessKey(id) === undefined)
  if (missing !== undefined) throw new StoreError('NOT_FOUND', `there is no access key ${quote(missing)}`)
  const authority = secured.driver.checkAuthority({ cert: request.ca, key: request.caKey })
  const command = {
    kind: 'importAuthority',
    nowMs: deps.env.clock.wallMs(),
    cert: authority.cert,
    sealedKey: sealAuthority(secured, secured.entropy.bytes(nonceBytes), authority),
    masterKeyCheck: secured.check,
    certificateMs,
    adminKeyId: request.adminKeyId || (before?.adminKeyId ?? ''),
    s3KeyId: request.s3KeyId || (before?.s3KeyId ?? ''),
  } as const
  return await finish(proposeTo(deps, command, undefined, caller))
}

export function masterKeyNotices(points: Pick<MetaPoints, 'records' | 'access'>): HealthFinding[] {
  if (isMasterKeyExported(points)) return []
  const summary = 'the master key has not been exported, and a restore needs it: run "holdfast master-key export"'
  return [{ code: 'MASTER_KEY_NOT_EXPORTED', severity: 'notice', summary }]
}
