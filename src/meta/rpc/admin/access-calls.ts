/** The calls for users, access keys and policies. */

import { StoreError } from '../../../model/errors.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'

const unsupported = (): Promise<never> =>
  Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'this meta node does not support the call'))

export function createAccessCalls(
  _deps: HandlerDeps,
): Pick<
  MetaCalls,
  | 'createUser'
  | 'deleteUser'
  | 'listUsers'
  | 'createKey'
  | 'revokeKey'
  | 'putPolicy'
  | 'getPolicy'
  | 'deletePolicy'
  | 'listPolicies'
  | 'attachPolicy'
  | 'setGrant'
  | 'checkPolicy'
> {
  return {
    createUser: unsupported,
    deleteUser: unsupported,
    listUsers: unsupported,
    createKey: unsupported,
    revokeKey: unsupported,
    putPolicy: unsupported,
    getPolicy: unsupported,
    deletePolicy: unsupported,
    listPolicies: unsupported,
    attachPolicy: unsupported,
    setGrant: unsupported,
    checkPolicy: unsupported,
  }
}
