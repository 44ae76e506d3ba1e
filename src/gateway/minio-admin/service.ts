/**
 * Serves the part of MinIO's admin API that set-up scripts use (docs/operating/mc-admin.md).
 *
 * Invariants: the cluster gets each call with the caller's key and address. The signature and the right are checked
 * before a key is derived.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { S3Error } from '../../core/s3/errors.ts'
import type { RequestHead } from '../../core/s3/request/head.ts'
import type { Credentials, RelayedClient } from '../../model/access/security.ts'
import type { GatewayAccess } from '../access/gateway-access.ts'
import type { S3Response } from '../s3/call.ts'
import type { Calls, Progress } from '../s3/calls.ts'
import type { OtherApi } from '../s3/server.ts'
import type { CallerCluster } from './cluster.ts'
import { entityRoutes } from './entities.ts'
import { asAdminError, errorResponse, refuse } from './errors.ts'
import { kmsRoutes } from './kms.ts'
import { policyRoutes } from './policies.ts'
import { AdminRequest, type RequestParts, type Route } from './request.ts'
import { accountRoutes } from './service-accounts.ts'
import { spaceRoutes } from './space.ts'
import { userRoutes } from './users.ts'

const bodyBytesMax = 64 * 1024
/** Of one process. Each has a connection to the leader. */
const runningMax = 4
const waitingMax = 64
/** Running or waiting. Any user may list its keys, and must not fill the queue with that. */
const ofUserMax = 16

const routes: ReadonlyMap<string, Route> = new Map(
  Object.entries({ ...userRoutes, ...policyRoutes, ...accountRoutes, ...entityRoutes, ...spaceRoutes, ...kmsRoutes }),
)

export interface MinioAdminParts extends RequestParts {
  readonly access: Pick<GatewayAccess, 'forgetKey'>
  readonly connect: (credentials: Credentials, client: RelayedClient, signal: AbortSignal) => CallerCluster
}

export class MinioAdmin {
  readonly #parts: MinioAdminParts
  readonly #running = new Semaphore(runningMax)
  readonly #ofUser = new Map<number, number>()

  constructor(parts: MinioAdminParts) {
    this.#parts = parts
  }

  /** Undefined if Holdfast does not serve the request. `target` is its path and query. */
  apiFor(method: string, target: string): OtherApi | undefined {
    const [, version, path] = /^(?:\/minio\/admin\/(v[34])\/(?!\/))?([^?]*)/.exec(target) ?? []
    // A newer client then repeats the request with version 3.
    if (version === 'v4')
      return { errorResponse, answer: () => refuse('XMinioAdminVersionMismatch', 'Use version 3 of the admin API.') }
    const route = routes.get(`${method} ${path}`)
    return route && { errorResponse, answer: (calls, progress, head) => this.#answer(route, calls, progress, head) }
  }

  async #answer(route: Route, calls: Calls, progress: Progress, head: RequestHead): Promise<S3Response> {
    progress.operation = route
    const caller = await calls.authenticate(progress, head)
    // Anyone may hold a presigned URL, and version 2 does not sign these parameters.
    if (caller?.claim.version !== 4 || caller.claim.place !== 'header')
      refuse('AccessDenied', 'Access Denied. The request needs Signature Version 4 in its Authorization header.')
    const call = await calls.create(progress, head, route, caller)
    // It is read first, so that a slow sender holds no place in the queue.
    const body = call.method === 'PUT' || call.method === 'POST' ? await call.payload.bytes(bodyBytesMax) : Buffer.of()
    const { accessKeyId, secret: secretAccessKey, sessionToken, user } = caller.key
    return this.#inTurn(user.number, call.signal, async () => {
      const credentials = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
      const { sourceIp, isTls, tlsVersion } = head
      const cluster = this.#parts.connect(credentials, { sourceIp, isTls, tlsVersion }, call.signal)
      try {
        const request = new AdminRequest(this.#parts, call, caller.key, cluster, { pairs: head.pairs, body })
        await request.require(route.needs, route.attempt(request))
        const response = await route.run(request)
        // A script may use a new secret at once.
        if (call.method !== 'GET') this.#parts.access.forgetKey(request.parameter('accessKey'))
        return response ?? {}
      } catch (error) {
        throw asAdminError(error, route.codes)
      } finally {
        await cluster.close()
      }
    })
  }

  async #inTurn(user: number, signal: AbortSignal, work: () => Promise<S3Response>): Promise<S3Response> {
    const count = (): number => this.#ofUser.get(user) ?? 0
    if (count() >= ofUserMax || this.#running.waiting >= waitingMax)
      throw new S3Error('SlowDown', 'Please reduce your request rate.')
    this.#ofUser.set(user, count() + 1)
    try {
      const release = await this.#running.acquire(1, signal)
      return await work().finally(release)
    } finally {
      if (count() > 1) this.#ofUser.set(user, count() - 1)
      else this.#ofUser.delete(user)
    }
  }
}
