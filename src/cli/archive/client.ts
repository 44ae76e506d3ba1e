/** Connects a command to the archives of its cluster. */

import { StoreError } from '../../model/errors.ts'
import { createArchives } from '../../replication/archive/admin/archives.ts'
import type { ArchiveOptions, Archives } from '../../replication/archive/admin/types.ts'
import { type Run, warn } from '../context.ts'
import { showName } from '../format.ts'

export interface NameFlag {
  readonly name?: string
}

export function noDrivers(): never {
  throw new StoreError('USAGE', 'this program cannot reach another S3 store')
}

export function archivesOf({ store, surroundings }: Run): Archives {
  return createArchives(store, surroundings.s3Env ?? noDrivers)
}

export function optionsOf({ limits, surroundings }: Run, { name }: NameFlag): ArchiveOptions {
  return { ...limits, name, onWarning: (message) => warn(surroundings, showName(message)) }
}
