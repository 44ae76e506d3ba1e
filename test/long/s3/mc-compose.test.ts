/**
 * Set-up jobs in the shapes that public Compose files have. Each runs twice on a real MinIO and on `holdfast server`,
 * with the variables of docs/operating/minio-applications.md. Then the application uses its key.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Credentials } from '../../../src/model/access/security.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { freePort, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'
import { type Receiver, startReceiver } from '../../support/webhook-receiver.ts'

type Variables = Readonly<Record<string, string>>

interface Job {
  /** Of the server. */
  readonly variables?: (receiver: Receiver, directory: string) => Variables
  readonly setUp: string
  /** It has the aliases `store` with the root key, `app` with the application's, and `anyone` without a key. */
  readonly application: string
  readonly events?: readonly string[]
}

const kmsKey = `backup-key:${Buffer.alloc(32, 7).toString('base64')}`
const token = 'token-of-the-receiver'

/** The first line races the server's first start. */
const prelude = `
tries=0
until mc alias set store "$URL" "$ROOT_USER" "$ROOT_PASSWORD"; do [ $((tries += 1)) -lt 1200 ]; sleep 0.05; done
prints() { text=$1; shift; "$@" >output; cat output; grep -q -e "$text" output; }
fails() { text=$1; shift; if "$@" >output 2>&1; then return 1; fi; cat output; grep -q -i -E -e "$text" output; }
denied() { fails 'access denied|insufficient permissions' "$@"; }
policy() {
  printf '{"Version": "2012-10-17", "Statement": [
    {"Sid": "List_%s", "Effect": "Allow", "Resource": ["arn:aws:s3:::%s"],
     "Action": ["s3:ListBucket", "s3:GetBucketLocation", "s3:ListBucketMultipartUploads"]},
    {"Effect": "Allow", "Resource": ["arn:aws:s3:::%s/*"],
     "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]}]}' "$1" "$1" "$1"
}
`

const jobs: Readonly<Record<string, Job>> = {
  'users who are made again, and buckets with test data in a region': {
    variables: () => ({ MINIO_REGION_NAME: 'eu-west-1' }),
    setUp: `
      mc rb --force store/fixtures || true
      mc mb --region eu-west-1 store/fixtures
      mc cp large store/fixtures/seed/large
      mc cp small store/fixtures/seed/small
      mc share download store/fixtures/seed/small
      mc mb --ignore-existing store/private
      if mc admin user info store app; then mc admin user remove store app; fi
      mc admin user add store app app-secret
      policy fixtures | mc admin policy create store fixtures /dev/stdin
      mc admin policy entities store --user app | grep fixtures || mc admin policy attach store fixtures --user=app
      prints '"policyName":"fixtures"' mc --json admin user info store app
      prints '"users":."app"' mc --json admin policy entities store --policy fixtures
      prints app mc admin user list store
      mc alias set app "$URL" app app-secret
      mc cp small app/fixtures/of-the-job`,
    application: `
      mc cat app/fixtures/seed/large | cmp - large
      mc cp large app/fixtures/own
      mc rm app/fixtures/seed/small
      denied mc cp small app/private/a
      denied mc mb app/another
      denied mc admin user list app
      denied mc cat anyone/fixtures/own`,
  },
  'a service account of the root user, lifecycle rules and anonymous access': {
    setUp: `
      for bucket in logs site inbox; do mc ls store/$bucket || mc mb store/$bucket; done
      mc cp small store/site/assets/logo
      mc ilm add store/logs --expiry-days 14
      mc ilm rule add --prefix tmp/ --expire-days 1 --noncurrent-expire-days 3 store/site
      mc ilm rule add --expire-delete-marker store/site
      echo '{"Rules": [{"ID": "old", "Status": "Enabled", "Expiration": {"Days": 90}}]}' | mc ilm import store/inbox
      prints '"Days":90' mc ilm rule export store/inbox
      mc anonymous set none store/logs
      mc anonymous set download store/site/assets
      mc anonymous set upload store/inbox
      prints upload mc anonymous get store/inbox
      if mc admin user svcacct info store app; then mc admin user svcacct edit store app --secret-key app-secret
      else mc admin user svcacct add --access-key app --secret-key app-secret store "$ROOT_USER"; fi
      policy logs >logs.json
      if mc admin accesskey ls store "$ROOT_USER" | grep shipper; then mc admin accesskey edit store shipper --policy logs.json
      else mc admin accesskey create store/ --name logs --access-key shipper --secret-key shipper-secret --policy logs.json; fi`,
    application: `
      mc mb app/own
      mc cp small app/site/draft
      mc cp small app/logs/a
      prints Expiration mc stat app/logs/a
      mc cat anyone/site/assets/logo | cmp - small
      denied mc cat anyone/site/draft
      mc cp small anyone/inbox/letter
      denied mc cat anyone/inbox/letter
      mc alias set shipper "$URL" shipper shipper-secret
      prints shipper mc admin accesskey ls store
      mc cp small shipper/logs/b
      denied mc cp small shipper/site/b`,
  },
  'a webhook for new media': {
    variables: ({ origin }, directory) => ({
      MINIO_NOTIFY_WEBHOOK_ENABLE_primary: 'on',
      MINIO_NOTIFY_WEBHOOK_ENDPOINT_primary: `${origin}/events`,
      MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_primary: `Bearer ${token}`,
      MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_primary: join(directory, 'queue'),
    }),
    setUp: `
      mc mb -p store/media
      mc event add store/media arn:minio:sqs::primary:webhook --event put --suffix .jpg --ignore-existing
      mc event add store/media arn:minio:sqs::primary:webhook --event delete --prefix in/ --ignore-existing
      [ "$(mc event ls store/media arn:minio:sqs::primary:webhook | wc -l)" = 2 ]
      mc mb -p store/exports
      mc event rm store/exports --force
      mc event add store/exports arn:minio:sqs::primary:webhook --event put,delete
      mc anonymous set download store/media
      mc admin user info store app || mc admin user add store app app-secret
      mc admin policy attach store readwrite --user app`,
    application: `
      mc cp small app/media/in/notes.txt
      mc cp small app/media/in/cat.jpg
      mc cat anyone/media/in/cat.jpg | cmp - small
      mc rm app/media/in/notes.txt
      mc cp small app/exports/report`,
    events: [
      's3:ObjectCreated:Put media/in/cat.jpg',
      's3:ObjectRemoved:Delete media/in/notes.txt',
      's3:ObjectCreated:Put exports/report',
    ],
  },
  'encrypted backups, with the key in a file': {
    variables: (_, directory) => ({
      MINIO_KMS_SECRET_KEY_FILE: join(directory, 'kms'),
      MINIO_KMS_AUTO_ENCRYPTION: 'on',
    }),
    setUp: `
      mc admin kms key create store backup-key || prints 'Key: backup-key' mc admin kms key status store backup-key
      mc admin kms key status store
      mc mb -p store/wal store/dumps store/other
      mc encrypt set sse-kms backup-key store/wal
      mc encrypt set sse-s3 store/dumps
      prints backup-key mc encrypt info store/wal
      mc mirror --overwrite segments store/wal
      mc admin user add store app app-secret
      mc admin policy attach store readwrite --user app`,
    application: `
      mc cp large app/wal/base
      mc cat app/wal/base | cmp - large
      for key in base first; do prints 'SSE-KMS.*backup-key' mc stat app/wal/$key; done
      mc mirror --overwrite segments app/dumps
      prints SSE-S3 mc stat app/dumps/first
      mc cp small app/other/a
      prints SSE- mc stat app/other/a
      mc cp --enc-kms app/other=backup-key small app/other/b
      fails 'key' mc cp --enc-kms app/other=unknown small app/other/c
      denied mc admin kms key status app backup-key`,
  },
  'a quota, a group, versions and locks': {
    variables: () => ({ MINIO_KMS_SECRET_KEY: kmsKey }),
    setUp: `
      mc ready store
      mc admin info store
      mc mb --ignore-existing --with-lock store/evidence
      mc version enable store/evidence
      mc retention set --default COMPLIANCE 365d store/evidence
      mc encrypt set sse-kms backup-key store/evidence
      mc mb --ignore-existing --with-versioning store/drafts
      prints 'versioning is enabled' mc version info store/drafts
      mc tag set store/drafts 'team=lab'
      mc quota set store/drafts --size 1MiB
      prints '1.0 MiB' mc quota info store/drafts
      for name in drafts evidence; do
        policy $name >$name.json
        mc admin policy remove store $name || true
        mc admin policy create store $name $name.json
      done
      mc admin user add store app app-secret
      mc admin group add store lab app
      mc admin policy attach store drafts evidence --group lab
      prints evidence mc admin policy entities store --group lab
      prints app mc admin group info store lab`,
    application: `
      mc cp small app/drafts/a
      mc cp small app/drafts/a
      [ "$(mc ls --versions store/drafts | wc -l)" = 2 ]
      fails quota mc cp large app/drafts/large
      mc cp small app/evidence/a
      prints COMPLIANCE mc retention info store/evidence/a
      fails 'WORM|lock' mc rm --versions --force store/evidence/a
      denied mc version suspend app/drafts
      mc cat app/evidence/a | cmp - small`,
  },
}

requires('mc', 'minio').describe('the set-up jobs of Compose files', () => {
  const machine = testMachines()
  const root = { accessKeyId: 'minioadmin', secretAccessKey: 'a-password-of-some-length' }

  function directoryFor(name: string): string {
    const directory = machine.path(name)
    mkdirSync(join(directory, 'segments'), { recursive: true })
    const files = {
      small: 'text',
      large: Buffer.alloc(20 << 20, 'large'),
      'segments/first': 'segment',
      kms: `${kmsKey}\n`,
    }
    for (const [file, content] of Object.entries(files)) writeFileSync(join(directory, file), content)
    return directory
  }

  async function run(script: string, cwd: string, url: string, key: Credentials): Promise<void> {
    const env = {
      URL: url,
      ROOT_USER: key.accessKeyId,
      ROOT_PASSWORD: key.secretAccessKey,
      MC_HOST_anyone: url,
      MC_CONFIG_DIR: join(cwd, 'mc'),
      MC_UPDATE: 'off',
    }
    const { code, stdout } = await spawnProgram('sh', ['-c', `exec 2>&1; set -ex; ${prelude}${script}`], { env, cwd })
      .ended
    expect(code, stdout.slice(-2000)).to.equal(0)
  }

  /** `use` starts a server with the variables, and calls `all` with its URL and root key. */
  async function withJob(
    { variables, setUp, application, events = [] }: Job,
    directory: string,
    use: (variables: Variables, all: (url: string, key: Credentials) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const receiver = await startReceiver()
    const all = async (url: string, key: Credentials): Promise<void> => {
      for (const script of [setUp, setUp, `mc alias set app "$URL" app app-secret\n${application}`])
        await run(script, directory, url, key)
      const arrived = (): string[] => [...new Set(receiver.accepted.map((one) => `${one.EventName} ${one.Key}`))]
      await until('the events arrive', () => arrived().length >= events.length)
      expect(arrived()).to.have.members(events)
      for (const { body, headers } of receiver.requests)
        if (body !== '') expect(headers.authorization).to.equal(`Bearer ${token}`)
    }
    await use(variables?.(receiver, directory) ?? {}, all).finally(() => receiver.close())
  }

  async function onHoldfast(name: string, job: Job): Promise<void> {
    const [server, port] = [machine(name), await freePort()]
    await withJob(job, directoryFor(`job-${name}`), async (variables, all) => {
      server.launch(['--init', '--single'], {
        ...variables,
        MINIO_ROOT_USER: root.accessKeyId,
        MINIO_ROOT_PASSWORD: root.secretAccessKey,
        HOLDFAST_S3_PORT: String(port),
        HOLDFAST_S3_TLS: 'off',
      })
      try {
        await all(`http://${server.host}:${port}`, root)
      } finally {
        await server.stop()
      }
    })
  }

  for (const [at, [title, job]] of Object.entries(jobs).entries()) {
    it(`MinIO runs ${title}`, async () => {
      const directory = directoryFor(`minio-${at}`)
      await withJob(job, directory, async (variables, all) => {
        const minio = await startMinio(directory, { variables })
        try {
          await all(minio.origin, minio.credentials)
        } finally {
          await minio.stop()
        }
      })
    })

    it(`Holdfast runs ${title}`, () => onHoldfast(`server-${at}`, job))
  }

  it('tells a job what to do about the commands that stay out', () =>
    onHoldfast('refusing', {
      setUp: 'mc mb -p store/media; mc admin user add store app app-secret',
      application: `
        fails 'MINIO_NOTIFY_WEBHOOK_' mc admin config set store notify_webhook:app endpoint=http://127.0.0.1:1
        fails 'Remove this step' mc --json admin service restart store
        fails 'holdfast defaults set --kms-key' mc admin kms key create store new-key
        fails 'holdfast defaults set --kms-key new-key' mc admin kms key status store new-key
        fails 'holdfast' mc admin heal store
        fails 'holdfast' mc admin heal -r store/media
        fails 'holdfast' mc ilm tier ls store
        fails 'holdfast' mc admin replicate info store
        fails 'holdfast' mc replicate add store/media --remote-bucket "http://app:app-secret@\${URL#*//}/media"
        # mc discards the body of this refusal before it reads it.
        fails '501 Not Implemented' mc --json admin trace store`,
    }))
})
