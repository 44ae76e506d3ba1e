/**
 * The bucket settings that Holdfast does not have. Reading one gives S3's answer for a bucket without it, because
 * tools such as Terraform read them all. Changing one is 501.
 */

import { S3Error, type S3ErrorCode } from '../../../core/s3/errors.ts'
import { element, root, type Xml } from '../../../core/s3/xml.ts'
import type { Operation, S3Call } from '../call.ts'

interface Unsupported {
  readonly subresource: string
  /** The name of its operations, without the verb. */
  readonly name: string
  /** The action that allows reading it, without `s3:Get`. */
  readonly action: string
  readonly read: (call: S3Call) => Xml
}

function absent(code: S3ErrorCode, what: string): (call: S3Call) => never {
  return (call) => {
    throw new S3Error(code, `The ${what} does not exist.`, { fields: { BucketName: call.bucketName } })
  }
}

/** A bucket may have many configurations of such a kind, each with an id. */
function listed(subresource: string, kind: string, listRoot: string): Unsupported {
  const one = absent('NoSuchConfiguration', 'specified configuration')
  return {
    subresource,
    name: `Bucket${kind}Configuration`,
    action: `${kind}Configuration`,
    read: (call) => (call.query.has('id') ? one(call) : root(listRoot, element('IsTruncated', false))),
  }
}

function single(subresource: string, name: string, action: string, read: Unsupported['read'] | Xml): Unsupported {
  return { subresource, name, action, read: typeof read === 'function' ? read : () => read }
}

const settings: readonly Unsupported[] = [
  single('abac', 'BucketAbac', 'BucketAbac', root('AbacStatus', element('Status', 'Disabled'))),
  single('accelerate', 'BucketAccelerateConfiguration', 'AccelerateConfiguration', root('AccelerateConfiguration', [])),
  single(
    'default-storage-class',
    'BucketDefaultStorageClass',
    'BucketDefaultStorageClass',
    root('DefaultStorageClassConfiguration', element('DefaultStorageClass', 'STANDARD')),
  ),
  single('logging', 'BucketLogging', 'BucketLogging', root('BucketLoggingStatus', [])),
  single(
    'requestPayment',
    'BucketRequestPayment',
    'BucketRequestPayment',
    root('RequestPaymentConfiguration', element('Payer', 'BucketOwner')),
  ),
  single(
    'replication',
    'BucketReplication',
    'ReplicationConfiguration',
    absent('ReplicationConfigurationNotFoundError', 'replication configuration'),
  ),
  single('website', 'BucketWebsite', 'BucketWebsite', absent('NoSuchWebsiteConfiguration', 'website configuration')),
  listed('analytics', 'Analytics', 'ListBucketAnalyticsConfigurationResult'),
  listed('intelligent-tiering', 'IntelligentTiering', 'ListBucketIntelligentTieringConfigurationsOutput'),
  listed('inventory', 'Inventory', 'ListInventoryConfigurationsResult'),
  listed('metrics', 'Metrics', 'ListMetricsConfigurationsResult'),
]

function operationsOf({ subresource, name, action, read }: Unsupported): Operation[] {
  const refuse = (): Promise<never> =>
    Promise.reject(new S3Error('NotImplemented', `The ${subresource} setting of a bucket is not implemented.`))
  const common = { target: 'bucket', subresource } as const
  return [
    {
      ...common,
      name: `Get${name}`,
      method: 'GET',
      async run(call) {
        await call.authorize({ action: `s3:Get${action}` })
        return { body: read(call) }
      },
    },
    { ...common, name: `Put${name}`, method: 'PUT', run: refuse },
    { ...common, name: `Delete${name}`, method: 'DELETE', run: refuse },
  ]
}

export const unsupportedOperations: readonly Operation[] = settings.flatMap(operationsOf)
