/** Where an archive is: in a bucket of an S3 store, or in a directory. */

import type { Credentials } from '../access/security.ts'
import { StoreError } from '../errors.ts'
import type { S3Endpoint } from '../replication/s3-address.ts'

/** An older archiver cannot read the place of a directory. */
export const directoryVersion = 6
const pathLengthMax = 512

export interface BucketPlace extends S3Endpoint {
  readonly bucket: string
  /** Empty, or it ends with a slash. */
  readonly prefix: string
}

export interface DirectoryPlace {
  /** Absolute. */
  readonly path: string
  /** That of its marker file. A copy of a bucket has none until a cluster writes to it. */
  readonly id?: string | undefined
  /** For a read-only archive: the file by which it is recognized, in place of the marker. */
  readonly knownFile?: string | undefined
}

export type ArchivePlace = BucketPlace | DirectoryPlace

export interface BucketAccess {
  readonly place: BucketPlace
  readonly credentials: Credentials
}

export interface DirectoryAccess {
  readonly place: DirectoryPlace
  readonly credentials?: undefined
}

export type ArchiveAccess = BucketAccess | DirectoryAccess

export function isDirectory(place: ArchivePlace): place is DirectoryPlace {
  return 'path' in place
}

export function inDirectory(access: ArchiveAccess): access is DirectoryAccess {
  return isDirectory(access.place)
}

export function placeName(place: ArchivePlace): string {
  return isDirectory(place) ? place.path : `${place.origin}/${place.bucket}/${place.prefix}`.slice(0, -1)
}

/** Disks in rotation share a path, and a disk may be mounted elsewhere later. */
export function isSamePlace(a: ArchivePlace, b: ArchivePlace): boolean {
  return isDirectory(a) && isDirectory(b) && a.id && b.id ? a.id === b.id : placeName(a) === placeName(b)
}

/** Removes spare slashes. Throws USAGE, without the text, which may be a URL with a secret. */
export function parseDirectory(text: unknown): DirectoryPlace {
  if (typeof text !== 'string' || !text.startsWith('/')) {
    const forms = 'write https://HOST[:PORT]/BUCKET, or an absolute path such as /mnt/nas'
    throw new StoreError('USAGE', `the S3 URL is not valid, or the path is relative: ${forms}`)
  }
  const parts = text.split('/').filter((part) => part !== '' && part !== '.')
  if (text.length <= pathLengthMax && text.isWellFormed() && !/\p{Cc}/u.test(text) && !parts.includes('..'))
    return { path: `/${parts.join('/')}` }
  const rule = `use at most ${pathLengthMax} characters, without ".." and control characters`
  throw new StoreError('USAGE', `the path of the directory is not valid: ${rule}`)
}
