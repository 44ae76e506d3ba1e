/** Reads the address and the key of an archive's store from a command's flags. */

import { readAwsKey } from '../../config/credentials/aws-key.ts'
import type { Environment } from '../../config/environment.ts'
import type { ArchiveAccess } from '../../model/archive/spec.ts'
import { StoreError } from '../../model/errors.ts'
import { parseS3Url } from '../../model/replication/s3-address.ts'
import { pemText } from '../replication/remote.ts'
import type { StoreFlags } from './store-flags.ts'

/** `url` is URL/BUCKET[/PREFIX]. Throws USAGE. */
export function readArchiveAccess(url: string, flags: StoreFlags, environment: Environment): ArchiveAccess {
  const address = parseS3Url(url)
  if (address.bucket === '') throw new StoreError('USAGE', 'the S3 URL names no bucket: write URL/BUCKET[/PREFIX]')
  const { credentials, region } = readAwsKey(flags.awsProfile, environment)
  const ca = flags.remoteCa === undefined ? undefined : pemText(flags.remoteCa)
  return { place: { ...address, region, ca }, credentials }
}
