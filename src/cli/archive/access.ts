/** Reads the address and the key of an archive's store from a command's flags. */

import { readAwsKey } from '../../config/credentials/aws-key.ts'
import type { Environment } from '../../config/environment.ts'
import { type ArchiveAccess, parseDirectory } from '../../model/archive/place.ts'
import { StoreError } from '../../model/errors.ts'
import { isS3Url, parseS3Url } from '../../model/replication/s3-address.ts'
import { pemText } from '../replication/remote.ts'
import type { StoreFlags } from './store-flags.ts'

/** `url` is URL/BUCKET[/PREFIX], or the absolute path of a directory. Throws USAGE. */
export function readArchiveAccess(url: string, flags: StoreFlags, environment: Environment): ArchiveAccess {
  if (!isS3Url(url)) {
    const place = parseDirectory(url)
    if ((flags.awsProfile ?? flags.remoteCa) === undefined) return { place }
    throw new StoreError('USAGE', 'a directory has no key and no certificate: leave out --aws-profile and --remote-ca')
  }
  const address = parseS3Url(url)
  if (address.bucket === '') throw new StoreError('USAGE', 'the S3 URL names no bucket: write URL/BUCKET[/PREFIX]')
  const { credentials, region } = readAwsKey(flags.awsProfile, environment)
  const ca = flags.remoteCa === undefined ? undefined : pemText(flags.remoteCa)
  return { place: { ...address, region, ca }, credentials }
}
