/** Tells whether this process runs in a container. */

import { existsSync } from 'node:fs'

/** The program that manages it, by the file that each creates. Undefined outside a container. */
export function containerProgram(): 'docker' | 'podman' | undefined {
  if (existsSync('/run/.containerenv')) return 'podman'
  return existsSync('/.dockerenv') ? 'docker' : undefined
}
