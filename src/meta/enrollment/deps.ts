/** What the leader's side of enrollment works with. */

import { enrollmentVersion } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { EnrollmentDriver } from '../../ports/security/enrollment.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import type { WriteDeps } from '../rpc/propose.ts'
import type { MasterKey } from './sealed-key.ts'

export interface EnrollmentDeps extends WriteDeps {
  readonly env: HandlerDeps['env'] & Partial<Pick<Env, 'entropy'>>
}

export interface Secured extends MasterKey, Pick<Env, 'entropy'> {
  readonly driver: EnrollmentDriver
}

/** Throws unless this node has certificates, and the cluster has a version that knows machines. */
export function requireSecured({ env: { security, entropy }, machine }: EnrollmentDeps): Secured {
  requireVersion(enrollmentVersion, machine.cluster()?.version)
  if (security?.enrollment === undefined || security.masterKey === undefined || entropy === undefined) {
    throw new StoreError('CONDITION_FAILED', 'security is off, so machines cannot join: secure the cluster first')
  }
  return { crypto: security.crypto, masterKey: security.masterKey, driver: security.enrollment, entropy }
}
