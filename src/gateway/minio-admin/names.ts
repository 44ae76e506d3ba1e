/** MinIO's names of users and policies, and those under which Holdfast stores them. */

import { checkAccessName, isBuiltInPolicy } from '../../model/access/rules.ts'

/** It stands for MinIO's root user, which no call lists or changes. */
export const rootUser = 'admin'
/** A script's own user `admin` must not get the rights of the root user. */
const takenSuffix = '@minio'
/** `admin@minio` counts too, so that two names never share a user. */
const takenUser = /^admin(@minio)*$/

export function storedUser(name: string): string {
  checkAccessName(name, 'user')
  return takenUser.test(name) ? name + takenSuffix : name
}

/** Also the id of the user's own key. */
export function shownUser(stored: string): string {
  return stored !== rootUser && takenUser.test(stored) ? stored.slice(0, -takenSuffix.length) : stored
}

/** An import of users gives the same names. */
const takenPrefix = 'minio-'
const builtInPrefix = 'holdfast:'

/** `minio-readonly` counts too, so that two names never share a policy. */
function isTaken(name: string): boolean {
  return isBuiltInPolicy(name.replace(/^(minio-)+/, ''))
}

export function storedPolicy(name: string): string {
  const own = name.slice(builtInPrefix.length)
  if (name.startsWith(builtInPrefix) && isBuiltInPolicy(own)) return own
  checkAccessName(name, 'policy')
  return isTaken(name) ? takenPrefix + name : name
}

export function shownPolicy(stored: string): string {
  if (isBuiltInPolicy(stored)) return builtInPrefix + stored
  return isTaken(stored) ? stored.slice(takenPrefix.length) : stored
}

export function shownPolicies(stored: readonly string[]): string {
  return stored.map(shownPolicy).toSorted().join(',')
}
