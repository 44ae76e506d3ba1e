/** How messages name a disk, so that a person finds the drive. */

import { shellWord } from '../../base/shell-word.ts'
import type { DiskAction } from './changes.ts'

export interface NamedDisk {
  /** 0 for a directory that the cluster knows no disk of. */
  readonly number: number
  readonly machine: string
  /** Empty if it is not known, like `serial`. */
  readonly path: string
  readonly serial: string
}

/** A node that has named no machine stands for it. */
function hostOf(machine: string): string {
  return machine.replace(/^node:/, '')
}

/** Such as `disk 3 (alpha:/disks/a, serial WD-1234)`. The `disk` commands accept each of the three parts. */
export function diskName({ number, machine, path, serial }: NamedDisk): string {
  const host = hostOf(machine)
  if (path === '') return `disk ${number} of ${host}`
  if (number === 0) return `disk ${host}:${path}`
  return `disk ${number} (${diskPlace({ machine, path, serial })})`
}

export function diskPlace({ machine, path, serial }: Omit<NamedDisk, 'number'>): string {
  return `${hostOf(machine)}:${path}${serial === '' ? '' : `, serial ${serial}`}`
}

/** A complete command in double quotes, such as `"holdfast disk replace alpha:/disks/a"`. */
export function diskCommand(
  action: DiskAction,
  disk: number | Pick<NamedDisk, 'machine' | 'path'>,
  flags = '',
): string {
  const word = typeof disk === 'number' ? disk : shellWord(`${disk.machine}:${disk.path}`)
  return `"holdfast disk ${action} ${word}${flags && ` ${flags}`}"`
}
