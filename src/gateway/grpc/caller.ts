/** Who makes a call of the Objects service, and which errors that caller may see. */

import { createHash, timingSafeEqual } from 'node:crypto'
import { S3Error } from '../../core/s3/errors.ts'
import { loginSecret } from '../../model/access/rules.ts'
import { isLoopbackIp, peerIpOf } from '../../model/address.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import type { CallContext } from '../../ports/net.ts'
import type { GatewayAccess, Signer } from '../access/gateway-access.ts'
import { asS3Error } from '../s3/store-errors.ts'

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(loginSecret(secret)).digest()
}

/** Undefined for an anonymous call. Throws UNAUTHENTICATED, with one message for every kind of wrong key. */
export async function authenticate(access: GatewayAccess, context: CallContext): Promise<Signer | undefined> {
  const { credentials, tls } = context
  if (credentials === undefined) return undefined
  if (tls === undefined && !isLoopbackIp(peerIpOf(context.peer))) {
    throw new StoreError(
      'UNAUTHENTICATED',
      'an access key requires TLS, and this one was sent in plain text: revoke it',
    )
  }
  const signer = await access.findSigner(credentials.accessKeyId, credentials.sessionToken).catch((error: unknown) => {
    if (error instanceof S3Error && error.status < 500) return undefined
    throw error
  })
  const matches = timingSafeEqual(hashOf(credentials.secretAccessKey), hashOf(signer?.secret ?? ''))
  if (signer === undefined || !matches) {
    throw new StoreError('UNAUTHENTICATED', 'the access key is unknown, revoked or expired, or its secret is wrong')
  }
  tls?.authenticated()
  return signer
}

const codesByStatus: Readonly<Record<number, ErrorCode>> = {
  400: 'INVALID_ARGUMENT',
  403: 'PERMISSION_DENIED',
  404: 'NOT_FOUND',
  405: 'NOT_FOUND',
  503: 'OVERLOADED',
}

/** The cluster refuses the gateway with these, not the caller. */
const gatewayFaults: ReadonlySet<ErrorCode> = new Set(['UNAUTHENTICATED', 'PERMISSION_DENIED', 'TLS_FAILED'])

/** For errors of the cluster and of authorization. As in S3, messages that name nodes are replaced. */
export function errorForCaller(thrown: unknown): StoreError {
  if (thrown instanceof S3Error)
    return new StoreError(codesByStatus[thrown.status] ?? 'INTERNAL', thrown.message, { cause: thrown })
  const error = asStoreError(thrown, 'serve a call')
  const { status, message } = asS3Error(error)
  if (status < 500) return error
  return new StoreError(gatewayFaults.has(error.code) ? 'INTERNAL' : error.code, message, {
    outcome: error.outcome,
    cause: error,
  })
}
