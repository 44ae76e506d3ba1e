/** A run mounts its disks in a mount namespace of its own. That needs no root, and leaves no mount behind. */

import { spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import type { Requirement } from '../support/requires.ts'

/** For `unshare`. */
export const namespaceFlags: readonly string[] =
  process.geteuid?.() === 0 ? ['--mount'] : ['--map-root-user', '--mount']

export function ageingNeeds(): Requirement {
  const { status } = spawnSync('unshare', [...namespaceFlags, 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()])
  return { 'a tmpfs in a mount namespace': status === 0 }
}
