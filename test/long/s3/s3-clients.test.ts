/**
 * Real S3 clients do their usual job against a gateway. A client that is not on the PATH is skipped.
 * docs/TESTING.md says how to install them.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { testAuthority } from '../../support/certificates.ts'
import { content, sha256 } from '../../support/content.ts'
import { freePort, runCommand, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { useGateway } from '../../support/s3/gateway.ts'

const python = process.env['TEST_BOTO3_PYTHON'] ?? 'python3'
const pythonClients = resolve('test/foreign/s3_clients.py')
const programs = ['aws', 'rclone', 'restic', 's5cmd', 'mc', 'tofu', 'docker-registry']
const modules = ['boto3', 'pyarrow', 'duckdb', 'deltalake']
const missing = new Set<string>()
for (const name of programs) {
  // Midnight Commander is also called mc.
  const check = name === 'mc' ? 'mc --version | grep -q MinIO' : `command -v ${name}`
  if ((await runCommand('sh', ['-c', check])).code !== 0) missing.add(name)
}
for (const name of modules) {
  if ((await runCommand(python, ['-c', `import ${name}`])).code !== 0) missing.add(name)
}

const kit = useGateway()
let home = ''
let bucket = ''
let https: Record<string, string> = {}

/** All variables of a client. It inherits none, so it cannot find other credentials, a proxy or an update server. */
function variables(more: Record<string, string>): Record<string, string> {
  const { accessKeyId, secretAccessKey } = kit.keys.main
  return {
    PATH: process.env['PATH'] ?? '',
    HOME: home,
    BUCKET: bucket,
    AWS_ENDPOINT_URL: kit.endpoint,
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_REGION: 'us-east-1',
    AWS_DEFAULT_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    CHECKPOINT_DISABLE: '1',
    MC_UPDATE: 'off',
    ...more,
  }
}

/** Runs a script in the test's directory, and returns its output. */
async function sh(script: string, more: Record<string, string> = {}, exitCode = 0): Promise<string> {
  const assignments = Object.entries(variables(more)).map(([name, value]) => `${name}=${value}`)
  const { code, output } = await runCommand('env', ['-i', ...assignments, 'sh', '-ec', `cd "$HOME"\n${script}`])
  expect(code, output).to.equal(exitCode)
  return output
}

function client(name: string, title: string, test: () => Promise<void>): void {
  requires({ [name]: !missing.has(name) }).it(`${name} ${title}`, test)
}

async function keys(prefix = ''): Promise<string[]> {
  return (await kit.store.listPage(bucket, { prefix })).entries.map(({ key }) => key)
}

before(async () => {
  // As with `holdfast server`. These buckets refuse more than others do.
  await kit.store.admin.defaults.set({ objectOwnership: 'BucketOwnerEnforced' })
  const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'g1')
  const file = (name: string): string => join(kit.cluster.directory, name)
  for (const [name, text] of Object.entries({ ca, cert, key })) await writeFile(file(name), text, { mode: 0o600 })
  const { endpoint } = await kit.addGateway({ settings: { tls: { cert: file('cert'), key: file('key') } } })
  https = { AWS_ENDPOINT_URL: endpoint, AWS_CA_BUNDLE: file('ca') }
})

beforeEach(async () => {
  bucket = await kit.bucket()
  home = await mkdtemp(join(tmpdir(), 'holdfast-s3-client-'))
  await mkdir(join(home, 'in/sub dir'), { recursive: true })
  await writeFile(join(home, 'in/large'), content(1, 20_000_000))
  await writeFile(join(home, 'in/empty'), '')
  await writeFile(join(home, 'in/sub dir/a+b é.txt'), 'small')
})

afterEach(() => rm(home, { recursive: true, force: true }))

describe('long: S3 command-line clients', () => {
  for (const scheme of ['HTTP', 'HTTPS']) {
    client('aws', `syncs a tree both ways over ${scheme}, and the SDK reads it`, async () => {
      const script = `aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" s3 "$@"; }
        aws sync in "s3://$BUCKET/tree"
        aws cp "s3://$BUCKET/tree/large" "s3://$BUCKET/copy"
        aws sync "s3://$BUCKET/tree" out
        diff -r in out
        test -z "$(aws sync in "s3://$BUCKET/tree")"
        aws rm --recursive "s3://$BUCKET/tree"`
      await sh(script, scheme === 'HTTPS' ? https : {})
      expect(await keys()).to.deep.equal(['copy'])
      expect(sha256(await (await kit.store.get(bucket, 'copy')).bytes())).to.equal(sha256(content(1, 20_000_000)))
    })
  }

  client('rclone', 'syncs a tree, deletes what is gone, and checks it', async () => {
    await sh(`export RCLONE_CONFIG_HF_TYPE=s3 RCLONE_CONFIG_HF_PROVIDER=Other RCLONE_CONFIG_HF_ENV_AUTH=true
      export RCLONE_CONFIG_HF_ENDPOINT="$AWS_ENDPOINT_URL" RCLONE_S3_UPLOAD_CUTOFF=8M RCLONE_RETRIES=1
      rclone sync in "hf:$BUCKET"
      rm in/empty
      rclone sync in "hf:$BUCKET"
      rclone check in "hf:$BUCKET"
      rclone check --download in "hf:$BUCKET"`)
    expect(await keys()).to.deep.equal(['large', 'sub dir/a+b é.txt'])
  })

  client('restic', 'backs up, prunes, checks all data and restores', async () => {
    const output = await sh(`export RESTIC_REPOSITORY="s3:$AWS_ENDPOINT_URL/$BUCKET" RESTIC_PASSWORD=test
      restic init
      restic backup in
      head -c 5000000 /dev/urandom > in/large
      restic backup in
      restic forget --keep-last 1 --prune
      restic check --read-data
      restic restore latest --target out
      diff -r in out/in`)
    expect(output).to.include('no errors were found')
    expect(await keys('snapshots/')).to.have.length(1)
  })

  client('s5cmd', 'copies a tree both ways and removes it', async () => {
    await sh(`export S3_ENDPOINT_URL="$AWS_ENDPOINT_URL"
      s5cmd cp --part-size 5 in/ "s3://$BUCKET/tree/"
      s5cmd cp "s3://$BUCKET/tree/*" out/
      diff -r in out
      s5cmd rm "s3://$BUCKET/tree/*"`)
    expect(await keys()).to.deep.equal([])
  })

  client('mc', 'mirrors a tree both ways and undoes a delete', async () => {
    await sh(`mc alias set hf "$AWS_ENDPOINT_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" --api S3v4
      mc version enable "hf/$BUCKET"
      mc mirror in "hf/$BUCKET"
      mc rm "hf/$BUCKET/large"
      mc undo "hf/$BUCKET/large"
      mc mirror "hf/$BUCKET" out
      diff -r in out`)
    expect(await keys()).to.have.length(3)
  })
})

describe('long: S3 libraries for Python', () => {
  for (const name of modules) {
    client(name, 'writes and reads back its data', async () => {
      expect(await sh(`"${python}" "${pythonClients}" ${name} "$BUCKET"`)).to.match(/^ok$/m)
    })
  }

  client('boto3', 'does the same over HTTPS, where it sends trailers', async () => {
    expect(await sh(`"${python}" "${pythonClients}" boto3 "$BUCKET"`, https)).to.match(/^ok$/m)
  })
})

describe('long: programs that keep their state in S3', () => {
  client('tofu', 'stores its state, and is refused while another run holds the lock', async () => {
    const skips = ['credentials_validation', 'requesting_account_id', 'metadata_api_check', 'region_validation']
    const backend = [
      `bucket = "${bucket}"`,
      'key = "state"',
      `endpoints = { s3 = "${kit.endpoint}" }`,
      'use_path_style = true',
      'use_lockfile = true',
      ...skips.map((name) => `skip_${name} = true`),
    ]
    const text = `terraform {\nbackend "s3" {\n${backend.join('\n')}\n}\n}\nresource "terraform_data" "one" {}\n`
    await writeFile(join(home, 'main.tf'), text)
    await sh('tofu init -input=false && tofu apply -auto-approve')
    expect(await keys()).to.deep.equal(['state'])
    expect(await (await kit.store.get(bucket, 'state')).text()).to.include('terraform_data')
    await kit.store.put(bucket, 'state.tflock', JSON.stringify({ ID: 'another-run' }))
    expect(await sh('tofu apply -auto-approve', {}, 1)).to.include('another-run')
  })

  client('docker-registry', 'takes a layer in two pieces and serves it', async () => {
    const port = await freePort()
    const { accessKeyId: accesskey, secretAccessKey: secretkey } = kit.keys.main
    const s3 = { accesskey, secretkey, bucket, region: 'us-east-1', regionendpoint: kit.endpoint, secure: false }
    const config = { version: 0.1, storage: { s3 }, http: { addr: `127.0.0.1:${port}`, secret: 'test' } }
    await writeFile(join(home, 'registry.yml'), JSON.stringify(config))
    const registry = spawn('docker-registry', ['serve', 'registry.yml'], {
      cwd: home,
      env: variables({}),
      stdio: 'ignore',
    })
    const ended = once(registry, 'exit')
    try {
      const base = `http://127.0.0.1:${port}/v2/`
      await until('the registry answers', async () => (await fetch(base).catch(() => undefined))?.ok === true)
      const layer = await readFile(join(home, 'in/large'))
      const digest = `sha256:${sha256(layer)}`
      let reply = await fetch(`${base}app/blobs/uploads/`, { method: 'POST' })
      for (const body of [layer.subarray(0, 12_000_000), layer.subarray(12_000_000)]) {
        reply = await fetch(reply.headers.get('location') ?? '', { method: 'PATCH', body })
        expect(reply.status, await reply.text()).to.equal(202)
      }
      reply = await fetch(`${reply.headers.get('location')}&digest=${digest}`, { method: 'PUT' })
      expect(reply.status, await reply.text()).to.equal(201)
      const served = await (await fetch(`${base}app/blobs/${digest}`)).arrayBuffer()
      expect(sha256(new Uint8Array(served))).to.equal(sha256(layer))
    } finally {
      registry.kill('SIGKILL')
      await ended
    }
  })
})
