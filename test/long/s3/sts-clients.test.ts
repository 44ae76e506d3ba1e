/** Unchanged boto3 and awscli with a token file on a secure cluster. The role's sessions last 5 s, so they really expire. */

import { renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { SecureSite } from '../../support/permissions/site.ts'
import { runCommand, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { TestIssuer } from '../../support/web-identity/issuer.ts'

const python = process.env['TEST_BOTO3_PYTHON'] ?? 'python3'
const hasBoto = (await runCommand('env', [python, '-c', 'import boto3'])).code === 0

describe('AWS clients with a web identity token', () => {
  const issuer = new TestIssuer()
  let site: SecureSite
  let variables: Record<string, string>

  /** The client inherits no variable, so it finds no other credential or endpoint. */
  async function sh(script: string): Promise<string> {
    const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`)
    const { code, output } = await runCommand(
      'env',
      ['-i', ...assignments, 'sh', '-ec', `cd "$HOME"\n${script}`],
      90_000,
    )
    expect(code, output).to.equal(0)
    return output
  }

  before(async () => {
    site = new SecureSite()
    await Promise.all([issuer.start(), site.start()])
    const { key, endpoint } = await site.user('ci', 'readwrite')
    await site.admin.buckets.create('data')
    await site.admin.access.roles.put('ci', issuer.role({ user: 'ci', maxSessionSeconds: 5 }))
    const file = join(site.dir, 'token')
    // The tokens expire too, and are replaced as a kubelet does it.
    const rotate = (): void => {
      writeFileSync(`${file}.new`, issuer.token({ exp: Date.now() / 1000 + 5 }))
      renameSync(`${file}.new`, file)
    }
    rotate()
    const timer = setInterval(rotate, 500)
    site.cleanups.push(() => clearInterval(timer))
    variables = {
      PATH: process.env['PATH'] ?? '',
      HOME: site.dir,
      AWS_ENDPOINT_URL: endpoint,
      AWS_ENDPOINT_URL_STS: endpoint,
      AWS_CA_BUNDLE: site.file.security?.ca ?? '',
      AWS_DEFAULT_REGION: 'us-east-1',
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_ROLE_ARN: (await site.admin.access.roles.get('ci')).arn,
      AWS_WEB_IDENTITY_TOKEN_FILE: file,
      STORED_KEY: key.accessKeyId,
      STORED_SECRET: key.secretAccessKey,
    }
  })

  after(async () => {
    issuer.stop()
    await site.stop()
  })

  requires({ boto3: hasBoto }).it('boto3 keeps one client across an expiry', async () => {
    await sh(`exec "${python}" "${resolve('test/foreign/web_identity.py')}"`)
  })

  requires('aws').it('awscli finishes one multipart upload across an expiry', async () => {
    expect(await sh('aws sts get-caller-identity')).to.include(':user/ci')
    const half = 'head -c 9000000 /dev/zero'
    const pause = 'while [ -e pause ]; do sleep 0.2; done'
    const resume = async (): Promise<void> => {
      const lister = await site.user('lister', 'readwrite')
      await until('the upload has begun', async () => (await lister.s3('GET', '/data?uploads')).includes('<UploadId>'))
      const { expiresMs } = await site.admin.access.roles.exchange(issuer.token())
      await until('every earlier key has expired', () => Date.now() > expiresMs)
      await sh('rm pause')
    }
    await Promise.all([sh(`touch pause; (${half}; ${pause}; ${half}) | aws s3 cp - s3://data/awscli`), resume()])
    expect(await sh('aws s3 ls s3://data/')).to.include('18000000 awscli')
  })
})
