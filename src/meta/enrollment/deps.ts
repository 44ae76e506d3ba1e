/** What the leader's side of enrollment works with. */

import { enrollmentVersion } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { EnrollmentDriver } from '../../ports/security/enrollment.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import type { WriteDeps } from '../rpc/propose.ts'
import { type KeyRing, keyRingOf, type RingKey, sealingKey } from '../keys/ring.ts'

export interface EnrollmentDeps extends WriteDeps {
  readonly env: HandlerDeps['env'] & Partial<Pick<Env, 'entropy'>>
}

/** The key is the current one. */
export interface Secured extends RingKey, Pick<Env, 'entropy'> {
  readonly ring: KeyRing
  readonly driver: EnrollmentDriver
}

/** Throws unless this node has certificates, and the cluster has a version that knows machines. */
export function requireSecured({ env: { security, entropy }, machine }: EnrollmentDeps): Secured {
  requireVersion(enrollmentVersion, machine.cluster()?.version)
  const ring = keyRingOf(security, machine.points)
  const key = sealingKey(ring)
  if (security?.enrollment === undefined || key === undefined || entropy === undefined) {
    throw new StoreError('CONDITION_FAILED', 'security is off, so machines cannot join: secure the cluster first')
  }
  return { ...key, ring, driver: security.enrollment, entropy }
}

/** This machine's own clock, which TLS uses. That of `env` shows cluster time. */
export function ownClockMs({ time, env }: EnrollmentDeps): number {
  return Math.floor(time?.readings()[0]?.timeMs ?? env.clock.wallMs())
}
