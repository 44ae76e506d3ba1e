/** The S3 operations on buckets, their settings and CORS, through a real gateway. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { s3Failure } from '../../../support/s3/requests.ts'

describe('S3 buckets', () => {
  const kit = useGateway({ metaFlags: { 'lifecycle-day': '1s' } })

  async function outcome(method: string, path: string, body?: string, headers: Record<string, string> = {}) {
    const { status, code } = await kit.send({ method, path, headers, ...(body === undefined ? {} : { body }) })
    return code === undefined ? `${status}` : `${status} ${code}`
  }

  it('can be created again by their owner, unless the request asks for other settings', async () => {
    const Bucket = await kit.bucket()
    await kit.main.send(new s3.CreateBucketCommand({ Bucket, ACL: 'private' }))
    for (const other of [{ ObjectLockEnabledForBucket: true }, { ACL: 'public-read' as const }]) {
      const again = kit.main.send(new s3.CreateBucketCommand({ Bucket, ...other }))
      expect(await s3Failure(again)).to.equal('409 BucketAlreadyOwnedByYou')
    }
    expect(await s3Failure(kit.alt.send(new s3.CreateBucketCommand({ Bucket })))).to.equal('409 BucketAlreadyExists')
  })

  it('cannot be created with a setting that the policies of their creator deny', async () => {
    const Statement = [{ Effect: 'Deny', Action: 's3:PutBucketAcl', Resource: '*' }]
    await kit.store.access.policies.put('no-acls', JSON.stringify({ Version: '2012-10-17', Statement }))
    const client = kit.client(await kit.store.access.users.add('limited', { policies: ['ownbuckets', 'no-acls'] }))
    const create = (ACL: s3.BucketCannedACL) => client.send(new s3.CreateBucketCommand({ Bucket: 'limited', ACL }))
    expect(await s3Failure(create('public-read'))).to.equal('403 AccessDenied')
    await create('private')
  })

  it('need a name that works as a host name', async () => {
    for (const name of ['ab', 'UPPER', '10.0.0.1', 'a.-b', 'a-.b', 'a..b', 'a_b']) {
      expect(await outcome('PUT', `/${name}`), name).to.equal('400 InvalidBucketName')
    }
  })

  it('keep the location, tags, ownership and lock that they were created with', async () => {
    const TagSet = [{ Key: 'team', Value: 'a b' }]
    const Bucket = await kit.bucket({
      CreateBucketConfiguration: { LocationConstraint: 'eu-west-1', Tags: TagSet },
      ObjectOwnership: 'BucketOwnerEnforced',
      ObjectLockEnabledForBucket: true,
    })
    expect(await kit.main.send(new s3.GetBucketLocationCommand({ Bucket }))).to.include({
      LocationConstraint: 'eu-west-1',
    })
    expect(await kit.main.send(new s3.HeadBucketCommand({ Bucket }))).to.include({ BucketRegion: 'eu-west-1' })
    expect(await kit.main.send(new s3.GetBucketTaggingCommand({ Bucket }))).to.deep.include({ TagSet })
    const { config } = await kit.store.buckets.get(Bucket)
    expect(config).to.deep.include({ versioning: 'Enabled', objectLock: {}, ownership: 'BucketOwnerEnforced' })
  })

  it('are listed in pages, by prefix and region, and only for those who have rights', async () => {
    for (const Bucket of ['page-a', 'page-b', 'page-c']) await kit.alt.send(new s3.CreateBucketCommand({ Bucket }))
    const list = async (input: s3.ListBucketsCommandInput, client = kit.alt) => {
      const page = await client.send(new s3.ListBucketsCommand({ Prefix: 'page-', ...input }))
      return { names: page.Buckets?.map(({ Name }) => Name), token: page.ContinuationToken }
    }
    const first = await list({ MaxBuckets: 2 })
    expect(first.names).to.deep.equal(['page-a', 'page-b'])
    expect(await list({ MaxBuckets: 1, ContinuationToken: first.token })).to.deep.equal({
      names: ['page-c'],
      token: undefined,
    })
    expect((await list({ Prefix: 'page-b', BucketRegion: 'us-east-1' })).names).to.deep.equal(['page-b'])
    expect((await list({ BucketRegion: 'eu-west-1' })).names).to.deep.equal([])
    expect((await list({}, kit.main)).names).to.deep.equal([])
    expect(await outcome('GET', '/?max-buckets=0')).to.equal('400 InvalidArgument')
  })

  it('are deleted only when empty, also with a trailing slash', async () => {
    const bucket = await kit.bucket()
    await kit.store.put(bucket, 'a', 'text')
    expect(await outcome('DELETE', `/${bucket}/`)).to.equal('409 BucketNotEmpty')
    await kit.store.delete(bucket, 'a')
    expect(await outcome('DELETE', `/${bucket}/`)).to.equal('204')
    expect(await outcome('HEAD', `/${bucket}/`)).to.equal('404')
  })

  it('give the answer of S3 for every setting that is not configured', async () => {
    const bucket = await kit.bucket()
    const absent = {
      cors: 'NoSuchCORSConfiguration',
      encryption: 'ServerSideEncryptionConfigurationNotFoundError',
      lifecycle: 'NoSuchLifecycleConfiguration',
      'metrics&id=a': 'NoSuchConfiguration',
      'object-lock': 'ObjectLockConfigurationNotFoundError',
      ownershipControls: 'OwnershipControlsNotFoundError',
      policy: 'NoSuchBucketPolicy',
      publicAccessBlock: 'NoSuchPublicAccessBlockConfiguration',
      replication: 'ReplicationConfigurationNotFoundError',
      tagging: 'NoSuchTagSet',
      website: 'NoSuchWebsiteConfiguration',
    }
    for (const [name, code] of Object.entries(absent))
      expect(await outcome('GET', `/${bucket}?${name}`)).to.equal(`404 ${code}`)
    const empty = {
      accelerate: /<AccelerateConfiguration [^>]*><\//,
      inventory: /<IsTruncated>false</,
      location: /<LocationConstraint [^>]*><\//,
      logging: /<BucketLoggingStatus [^>]*><\//,
      notification: /<NotificationConfiguration [^>]*><\//,
      policyStatus: /<IsPublic>false</,
      requestPayment: /<Payer>BucketOwner</,
      versioning: /<VersioningConfiguration [^>]*><\//,
    }
    for (const [name, body] of Object.entries(empty))
      expect((await kit.send({ path: `/${bucket}?${name}` })).text).to.match(body)
    for (const name of [...Object.keys(absent), ...Object.keys(empty), 'acl']) {
      expect((await kit.send({ path: `/${bucket}?${name}`, as: 'alt' })).code, name).to.equal('AccessDenied')
      expect(await outcome('GET', `/missing?${name}`), name).to.equal('404 NoSuchBucket')
    }
  })

  const rule = (content: string): string =>
    `<LifecycleConfiguration><Rule><Status>Enabled</Status>${content}</Rule></LifecycleConfiguration>`
  const sse = (content: string): string =>
    `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>${content}</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`
  const days = '<Expiration><Days>1</Days></Expiration>'

  it('refuse a document with anything invalid, unknown or not implemented, and store nothing of it', async () => {
    const bucket = await kit.bucket()
    const before = await kit.store.buckets.get(bucket)
    const cases = [
      ['website', '<WebsiteConfiguration/>', '501 NotImplemented'],
      [
        'versioning',
        '<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>',
        '501 NotImplemented',
      ],
      ['encryption', sse('<SSEAlgorithm>aws:kms:dsse</SSEAlgorithm>'), '501 NotImplemented'],
      [
        'encryption',
        sse('<SSEAlgorithm>AES256</SSEAlgorithm><KMSMasterKeyID>k</KMSMasterKeyID>'),
        '400 InvalidArgument',
      ],
      ['lifecycle', rule(`${days}<Transition><Days>1</Days></Transition>`), '501 NotImplemented'],
      ['lifecycle', rule(`<Filter><Prefx>tmp/</Prefx></Filter>${days}`), '400 MalformedXML'],
      ['lifecycle', rule(`<Filter>tmp/</Filter>${days}`), '400 MalformedXML'],
      ['lifecycle', rule(`<Filter><Prefix>a</Prefix><And/></Filter>${days}`), '400 MalformedXML'],
      ['lifecycle', rule('<Expiration><Days>0</Days></Expiration>'), '400 InvalidArgument'],
      ['lifecycle', rule('<Expiration><Date>2030-01-01T01:00:00Z</Date></Expiration>'), '400 InvalidArgument'],
      ['lifecycle', rule(''), '400 InvalidRequest'],
      [
        'cors',
        '<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>PATCH</AllowedMethod></CORSRule></CORSConfiguration>',
        '400 InvalidRequest',
      ],
      [
        'object-lock',
        '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>',
        '409 InvalidBucketState',
      ],
      ['policy', '{"Statement": 1}', '400 MalformedPolicy'],
    ] as const
    for (const [name, body, expected] of cases)
      expect(await outcome('PUT', `/${bucket}?${name}`, body), body).to.equal(expected)
    expect(await kit.store.buckets.get(bucket)).to.deep.equal(before)
  })

  it('return their lifecycle rules as they were put', async () => {
    const Bucket = await kit.bucket()
    const [Status, Tag] = ['Enabled' as const, { Key: 'a&b', Value: '' }]
    const Rules: s3.LifecycleRule[] = [
      { ID: 'legacy', Status, Prefix: ' a', Expiration: { Date: new Date('2090-01-01') } },
      { ID: 'all', Status: 'Disabled', Filter: {}, Expiration: { ExpiredObjectDeleteMarker: true } },
      {
        ID: 'tag',
        Status,
        Filter: { Tag },
        NoncurrentVersionExpiration: { NoncurrentDays: 2, NewerNoncurrentVersions: 3 },
      },
      {
        ID: 'and',
        Status,
        Filter: { And: { Prefix: 'p', Tags: [Tag], ObjectSizeLessThan: 9 } },
        Expiration: { Days: 4 },
      },
      { ID: 'abort', Status, Filter: { Prefix: '' }, AbortIncompleteMultipartUpload: { DaysAfterInitiation: 5 } },
    ]
    await kit.main.send(new s3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }))
    expect(await kit.main.send(new s3.GetBucketLifecycleConfigurationCommand({ Bucket }))).to.deep.include({ Rules })
    await kit.main.send(new s3.DeleteBucketLifecycleCommand({ Bucket }))
    expect(await outcome('GET', `/${Bucket}?lifecycle`)).to.equal('404 NoSuchLifecycleConfiguration')
  })

  it('apply their encryption and lifecycle rules to objects of the SDK', async () => {
    const bucket = await kit.bucket()
    expect(await outcome('PUT', `/${bucket}?encryption`, sse('<SSEAlgorithm>AES256</SSEAlgorithm>'))).to.equal('200')
    expect(await outcome('PUT', `/${bucket}?lifecycle`, rule(`<Prefix>tmp/</Prefix>${days}`))).to.equal('200')
    await Promise.all([kit.store.put(bucket, 'tmp/a', 'text'), kit.store.put(bucket, 'kept', 'text')])
    await until('the object expires', async () => (await outcome('HEAD', `/${bucket}/tmp/a`)) === '404')
    expect(await kit.store.head(bucket, 'kept')).to.include({ encryption: 'cluster' })
  })

  describe('with CORS rules', () => {
    const origin = 'https://app.example.com'
    const CORSRules = [
      {
        AllowedOrigins: ['https://*.example.com'],
        AllowedMethods: ['PUT', 'GET'],
        AllowedHeaders: ['X-Amz-*'],
        ExposeHeaders: ['ETag'],
        MaxAgeSeconds: 60,
      },
      { AllowedOrigins: ['*'], AllowedMethods: ['GET'] },
    ]
    let Bucket = ''

    before(async () => {
      Bucket = await kit.bucket()
      await kit.main.send(new s3.PutBucketCorsCommand({ Bucket, CORSConfiguration: { CORSRules } }))
    })

    function preflight(headers: Record<string, string>) {
      const all = { origin, 'access-control-request-method': 'PUT', ...headers }
      return kit.send({ method: 'OPTIONS', path: `/${Bucket}/a?uploadId=1`, headers: all, as: 'anonymous' })
    }

    it('return the rules as they were put', async () => {
      expect(await kit.main.send(new s3.GetBucketCorsCommand({ Bucket }))).to.deep.include({ CORSRules })
    })

    it('allow a preflight only if one rule has its origin, method and headers', async () => {
      expect((await preflight({ 'access-control-request-headers': 'x-amz-date, X-AMZ-acl' })).headers).to.include({
        'access-control-allow-origin': origin,
        'access-control-allow-credentials': 'true',
        'access-control-allow-methods': 'PUT, GET',
        'access-control-allow-headers': 'x-amz-date, x-amz-acl',
        'access-control-max-age': '60',
      })
      const refused: Record<string, string>[] = [
        { origin: `${origin}.example.org` },
        { 'access-control-request-method': 'DELETE' },
        { 'access-control-request-headers': 'x-amz-date,range' },
      ]
      for (const headers of refused) {
        const reply = await preflight(headers)
        expect([reply.status, reply.headers['access-control-allow-origin']]).to.deep.equal([403, undefined])
      }
    })

    it('let a browser read errors too, but grant no access', async () => {
      const { status, headers } = await kit.send({ path: `/${Bucket}/a`, headers: { origin }, as: 'anonymous' })
      expect(status).to.equal(403)
      expect(headers).to.include({ 'access-control-allow-origin': origin, 'access-control-expose-headers': 'ETag' })
    })

    it('allow no credentials to an origin that only "*" matches', async () => {
      const { headers } = await kit.send({ path: `/${Bucket}`, headers: { origin: 'https://example.org' } })
      expect(headers).to.include({ 'access-control-allow-origin': '*' })
      expect(headers).to.have.property('vary').that.includes('Origin')
      expect(headers).not.to.have.property('access-control-allow-credentials')
    })
  })
})
