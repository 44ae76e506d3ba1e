/** The grant `lock`, through a real gateway: what a backup program needs, and no way to end a lock. */

import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { Command } from '../../../../src/core/meta/schema/commands.ts'
import { checkProposal } from '../../../../src/meta/rpc/proposals.ts'
import type { GrantLevel } from '../../../../src/model/access/rules.ts'
import { runCli, until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { s3Failure } from '../../../support/s3/requests.ts'

const inDays = (days: number): Date => new Date(Date.now() + days * 86_400_000)

describe('S3: the grant lock', () => {
  const kit = useGateway({ storage: 1 })
  const Key = 'repo/p0'
  let [count, Bucket, user] = [0, '', '']
  let app: s3.S3Client

  before(() => kit.store.admin.defaults.set({ replicas: 'grow' }))

  async function start(level: GrantLevel, prefix = ''): Promise<void> {
    ;[Bucket, user] = [`backups-${++count}`, `kopia-${count}`]
    const owner = await kit.store.access.users.find('admin')
    await kit.store.buckets.create(Bucket, { owner, config: { objectLock: {} } })
    app = kit.client(await kit.store.access.users.add(user))
    await kit.store.access.grant(user, level, prefix === '' ? Bucket : `${Bucket}/${prefix}`)
  }

  const put = async (more: Partial<s3.PutObjectCommandInput> = {}) =>
    (await app.send(new s3.PutObjectCommand({ Bucket, Key, Body: 'blob', ...more }))).VersionId
  const putLocked = () => put({ ObjectLockMode: 'GOVERNANCE', ObjectLockRetainUntilDate: inDays(2) })
  const retain = (Retention: s3.ObjectLockRetention, BypassGovernanceRetention = false) =>
    app.send(new s3.PutObjectRetentionCommand({ Bucket, Key, Retention, BypassGovernanceRetention }))
  const hold = (Status: 'ON' | 'OFF') =>
    app.send(new s3.PutObjectLegalHoldCommand({ Bucket, Key, LegalHold: { Status } }))
  const remove = (VersionId?: string, BypassGovernanceRetention = false) =>
    app.send(new s3.DeleteObjectCommand({ Bucket, Key, VersionId, BypassGovernanceRetention }))
  const versions = async () =>
    (await app.send(new s3.ListObjectVersionsCommand({ Bucket, Prefix: 'repo/' }))).Versions?.map(
      (one) => one.VersionId,
    )
  const refusal = (action: string) =>
    until(`the refusal of ${action}`, async () =>
      (await kit.store.usage.refusals()).find((one) => one.user === user && one.subject === action),
    )

  for (const prefix of ['', 'repo/']) {
    it(`allows the requests of kopia with --retention-mode, and prunes versions, on "${prefix}"`, async () => {
      await start('lock', prefix)
      await app.send(new s3.HeadBucketCommand({ Bucket }))
      await app.send(new s3.GetBucketVersioningCommand({ Bucket }))
      const [unlocked, locked] = [await put(), await putLocked()]
      await retain({ Mode: 'GOVERNANCE', RetainUntilDate: inDays(3) })
      const marker = await remove()
      await app.send(new s3.GetObjectCommand({ Bucket, Key, VersionId: locked }))
      await remove(unlocked)
      await remove(marker.VersionId)
      expect(await versions()).to.eql([locked])
    })
  }

  it('ends no retention and no legal hold, and changes no setting', async () => {
    await start('lock')
    const retained = await putLocked()
    for (const send of [
      () => remove(retained, true),
      () => retain({ Mode: 'GOVERNANCE', RetainUntilDate: inDays(1) }, true),
      () => retain({}, true),
    ])
      expect(await s3Failure(send()), String(send)).to.equal('403 AccessDenied')
    const held = await put()
    await hold('ON')
    const Rules: s3.LifecycleRule[] = [{ Status: 'Enabled', Filter: {}, Expiration: { Days: 1 } }]
    const ObjectLockConfiguration = { ObjectLockEnabled: 'Enabled' } as const
    for (const send of [
      () => hold('OFF'),
      () => remove(held, true),
      () => app.send(new s3.PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration })),
      () => app.send(new s3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } })),
      () => app.send(new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Suspended' } })),
      () => app.send(new s3.DeleteBucketPolicyCommand({ Bucket })),
      () => app.send(new s3.DeleteBucketCommand({ Bucket })),
    ])
      expect(await s3Failure(send()), String(send)).to.equal('403 AccessDenied')
    const disguised = new s3.PutObjectLegalHoldCommand({ Bucket, Key, LegalHold: { Status: 'OFF' } })
    disguised.middlewareStack.add(
      (next) => (args) => {
        Object.assign((args.request as { headers: object }).headers, { 'x-amz-object-lock-legal-hold': 'ON' })
        return next(args)
      },
      { step: 'build' },
    )
    expect(await s3Failure(app.send(disguised)), 'the body decides').to.equal('403 AccessDenied')
    const Objects = [retained, held].map((VersionId) => ({ Key, VersionId }))
    const batch = new s3.DeleteObjectsCommand({ Bucket, Delete: { Objects }, BypassGovernanceRetention: true })
    expect((await app.send(batch)).Errors).to.have.length(2)
    expect(await versions()).to.eql([held, retained])
  })

  it('is what doctor and the denial advise, and full never is in a bucket with locks', async () => {
    await start('write')
    expect(await putLocked().catch(({ message }: Error) => message)).to.include('The grant "lock" allows it')
    const { command } = await refusal('s3:PutObjectRetention')
    expect(command).to.equal(`holdfast grant ${user} lock ${Bucket}`)
    expect((await runCli([...command.split(' ').slice(1), '--meta', kit.cluster.meta])).code).to.equal(0)
    await putLocked()
    await s3Failure(hold('OFF'))
    expect(await refusal('s3:PutObjectLegalHold')).to.include({ command: '' })
  })

  it('is stored only from cluster version 7', () => {
    const grant = { level: ['lock' as const], bucket: 'backups', prefix: '' }
    const group = { nowMs: 1, name: 'g', addUsers: [], removeUsers: [], attach: [], detach: [], grants: [grant] }
    const commands: Command[] = [
      { kind: 'setGrant', nowMs: 1, user: 'u', ...grant },
      { kind: 'createGroup', ...group },
      { kind: 'changeGroup', ...group },
    ]
    for (const command of commands) {
      const check = (version: number) => () => checkProposal(command, { version, lowSpace: false, told: 1, own: 1 })
      expect(check(6)).to.throw('this needs 7')
      expect(check(7)).not.to.throw()
    }
  })
})
