/** Buckets of a cluster with the defaults of `holdfast server`, through a real gateway on one disk. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import { failureOf } from '../../../support/outcomes.ts'

const Body = 'text'

async function outcomeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'ok',
    (error: Error) => error.name,
  )
}

describe('S3: the default object ownership', () => {
  const kit = useGateway({ storage: 1 })
  beforeEach(() => kit.store.admin.defaults.set({ replicas: 'grow', objectOwnership: 'BucketOwnerEnforced' }))

  /** A bucket of `main`, in which everyone may put and nothing else. */
  async function dropBox(): Promise<string> {
    const Bucket = await kit.bucket()
    const Action = ['s3:PutObject', 's3:PutObjectAcl']
    const Statement = [{ Effect: 'Allow', Principal: '*', Action, Resource: `arn:aws:s3:::${Bucket}/*` }]
    await kit.main.send(new s3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Statement }) }))
    return Bucket
  }

  async function readers(Bucket: string, Key: string): Promise<string[]> {
    const found: string[] = []
    for (const as of ['main', 'alt', 'anonymous'] as const) {
      if ((await kit.send({ method: 'GET', path: `/${Bucket}/${Key}`, as })).status === 200) found.push(as)
    }
    return found
  }

  async function ownershipOf(bucket: string): Promise<string | undefined> {
    return (await kit.store.buckets.get(bucket)).config.ownership
  }

  /** Each way in which `alt` can make the object `Key`. Each resolves to `ok` or the error's name. */
  const uploads: Record<string, (Bucket: string, Key: string, ACL?: s3.ObjectCannedACL) => Promise<string>> = {
    put: (Bucket, Key, ACL) => outcomeOf(kit.alt.send(new s3.PutObjectCommand({ Bucket, Key, Body, ACL }))),
    copy: async (Bucket, Key, ACL) => {
      await kit.alt.send(new s3.CreateBucketCommand({ Bucket: 'of-alt', ACL: 'private' }))
      await kit.alt.send(new s3.PutObjectCommand({ Bucket: 'of-alt', Key, Body }))
      return outcomeOf(kit.alt.send(new s3.CopyObjectCommand({ Bucket, Key, CopySource: `of-alt/${Key}`, ACL })))
    },
    'multipart upload': (Bucket, Key, ACL) =>
      outcomeOf(
        kit.alt.send(new s3.CreateMultipartUploadCommand({ Bucket, Key, ACL })).then(async ({ UploadId }) => {
          const { ETag } = await kit.alt.send(new s3.UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1, Body }))
          const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] }
          await kit.alt.send(new s3.CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload }))
        }),
      ),
    form: async (bucket, key, acl) => {
      const form = new FormData()
      for (const [name, value] of Object.entries({ key, ...(acl && { acl }) })) form.set(name, value)
      form.set('file', new Blob([Body]))
      const reply = await fetch(`${kit.endpoint}/${bucket}`, { method: 'POST', body: form })
      return /<Code>(\w+)/.exec(await reply.text())?.[1] ?? (reply.ok ? 'ok' : String(reply.status))
    },
  }

  it('is absent in other clusters, where a writer can keep its upload from the owner and publish it', async () => {
    await kit.store.admin.defaults.set({ objectOwnership: null })
    const Bucket = await dropBox()
    expect(await ownershipOf(Bucket)).to.equal(undefined)
    await kit.alt.send(new s3.PutObjectCommand({ Bucket, Key: 'k', Body }))
    expect(await readers(Bucket, 'k')).to.deep.equal(['alt'])
    await kit.alt.send(new s3.PutObjectAclCommand({ Bucket, Key: 'k', ACL: 'public-read' }))
    expect(await readers(Bucket, 'k')).to.include('anonymous')
  })

  for (const [way, upload] of Object.entries(uploads)) {
    it(`gives a ${way} to the bucket's owner alone, and refuses to publish it`, async () => {
      const Bucket = await dropBox()
      for (const acl of [undefined, 'private', 'bucket-owner-full-control'] as const) {
        expect(await upload(Bucket, `k-${acl}`, acl), acl).to.equal('ok')
        expect(await readers(Bucket, `k-${acl}`), acl).to.deep.equal(['main'])
      }
      expect(await upload(Bucket, 'public', 'public-read')).to.equal('AccessControlListNotSupported')
      const publish = new s3.PutObjectAclCommand({ Bucket, Key: 'k-private', ACL: 'public-read' })
      expect(await outcomeOf(kit.alt.send(publish))).to.equal('AccessControlListNotSupported')
    })
  }

  it("gives a native put to the bucket's owner, who keeps it when the control is deleted", async () => {
    const Bucket = await dropBox()
    const owner = await kit.store.access.users.find('alt')
    if (owner === undefined) throw new Error('alt is no user')
    const publish = kit.store.put(Bucket, 'k', Body, { owner, acl: [{ grantee: 'AllUsers', permission: 'READ' }] })
    expect((await failureOf(publish)).details.reason).to.equal('acls-disabled')
    await kit.store.put(Bucket, 'k', Body, { owner, acl: [{ grantee: owner, permission: 'FULL_CONTROL' }] })
    expect(await readers(Bucket, 'k')).to.deep.equal(['main'])

    await kit.main.send(new s3.DeleteBucketOwnershipControlsCommand({ Bucket }))
    const controls = kit.main.send(new s3.GetBucketOwnershipControlsCommand({ Bucket }))
    expect(await outcomeOf(controls)).to.equal('OwnershipControlsNotFoundError')
    expect(await readers(Bucket, 'k')).to.deep.equal(['main'])
    await kit.main.send(new s3.PutObjectCommand({ Bucket, Key: 'public', Body, ACL: 'public-read' }))
    expect(await readers(Bucket, 'public')).to.include('anonymous')
  })

  it('applies to every new bucket that names no other, and to no existing one', async () => {
    const { OwnershipControls } = await kit.main.send(
      new s3.GetBucketOwnershipControlsCommand({ Bucket: await kit.bucket() }),
    )
    expect(OwnershipControls?.Rules).to.deep.equal([{ ObjectOwnership: 'BucketOwnerEnforced' }])
    await kit.store.buckets.create('plain')
    await kit.store.buckets.create('configured', { config: { versioning: 'Enabled' } })
    const named = await kit.bucket({ ObjectOwnership: 'ObjectWriter', ACL: 'public-read' })
    expect(await outcomeOf(kit.bucket({ ACL: 'public-read' }))).to.equal('InvalidBucketAclWithObjectOwnership')
    await kit.store.admin.defaults.set({ objectOwnership: 'BucketOwnerPreferred' })
    expect(await Promise.all(['plain', 'configured', named].map(ownershipOf))).to.deep.equal([
      'BucketOwnerEnforced',
      'BucketOwnerEnforced',
      'ObjectWriter',
    ])
  })

  it('turns ACLs off in a bucket without an owner, which only policies open', async () => {
    const Bucket = 'ownerless'
    await kit.store.buckets.create(Bucket)
    const put = (ACL: s3.ObjectCannedACL) => kit.admin.send(new s3.PutObjectCommand({ Bucket, Key: 'k', Body, ACL }))
    expect(await outcomeOf(put('public-read'))).to.equal('AccessControlListNotSupported')
    await put('private')
    expect(await readers(Bucket, 'k')).to.deep.equal([])
    expect((await kit.send({ method: 'GET', path: `/${Bucket}/k`, as: 'admin' })).status).to.equal(200)
  })

  it('leaves other clusters refusing the ACL "private" under that control', async () => {
    await kit.store.admin.defaults.set({ objectOwnership: null })
    const Bucket = await kit.bucket({ ObjectOwnership: 'BucketOwnerEnforced' })
    const put = new s3.PutObjectCommand({ Bucket, Key: 'k', Body, ACL: 'private' })
    expect(await outcomeOf(kit.main.send(put))).to.equal('AccessControlListNotSupported')
  })
})
