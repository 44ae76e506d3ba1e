/** `holdfast s3 --write` sets how many replicas a write needs. */

import { CreateMultipartUploadCommand, PutObjectCommand, UploadPartCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { silentLog } from '../../support/fakes/sinks.ts'
import { useGateway } from '../../support/s3/gateway.ts'

describe('the write concern of a gateway', () => {
  const kit = useGateway({ storage: 2 })

  it('decides whether objects and parts are accepted with two of three replicas', async () => {
    const name = { Bucket: await kit.bucket(), Key: 'a' }
    const { UploadId } = await kit.main.send(new CreateMultipartUploadCommand(name))
    const statuses = async (write: 'quorum' | 'all') => {
      const { endpoint } = await kit.addGateway({ settings: { write }, log: silentLog })
      const client = kit.client('main', { endpoint })
      const writes = await Promise.all([
        client.send(new PutObjectCommand({ ...name, Body: 'abc' })).catch((error) => error),
        client.send(new UploadPartCommand({ ...name, UploadId, PartNumber: 1, Body: 'abc' })).catch((error) => error),
      ])
      return writes.map(({ $metadata }) => $metadata.httpStatusCode)
    }
    expect(await statuses('quorum')).to.deep.equal([200, 200])
    expect(await statuses('all')).to.deep.equal([503, 503])
  })
})
