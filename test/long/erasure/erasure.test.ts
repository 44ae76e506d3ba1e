/**
 * Erasure coding as docs/operating/erasure.md describes it: `holdfast up`, S3 multipart uploads, the command line and
 * the console. The tests share one cluster and run in order.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { serveConsole } from '../../../src/main/commands/console.ts'
import { connect, type ErasureStatus, type Store } from '../../../src/main/index.ts'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { aBrowser, checkPage, openBrowser } from '../../support/browser.ts'
import { content, sha256 } from '../../support/content.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Running, runCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { s3Client } from '../../support/s3/requests.ts'

const MiB = 2 ** 20
const Bucket = 'photos'
const uploads = [
  { Key: 'five', partBytes: 5 * MiB, body: content(1, 20 * MiB) },
  { Key: 'eight', partBytes: 8 * MiB, body: content(2, 32 * MiB) },
]
const largeBytes = 52 * MiB
const small = 'too small for a stripe'

async function uploadParts(s3: S3Client, { Key, partBytes, body }: (typeof uploads)[number]): Promise<void> {
  const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key }))
  const Parts: CompletedPart[] = []
  for (let start = 0; start < body.length; start += partBytes) {
    const part = { PartNumber: Parts.length + 1, Body: body.subarray(start, start + partBytes) }
    const { ETag } = await s3.send(new UploadPartCommand({ Bucket, Key, UploadId, ...part }))
    Parts.push({ PartNumber: part.PartNumber, ETag })
  }
  await s3.send(new CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload: { Parts } }))
}

describe('long: erasure coding from the command line', function () {
  this.timeout(120_000)
  let dir: string
  let up: Running
  let store: Store
  let s3: S3Client

  async function holdfast(line: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await runCli([...line.split(' '), '--dir', dir], input)
    expect(code, stderr).to.equal(0)
    return stdout
  }

  /** The chunk bytes that the storage nodes report, which the leader's totals do not enter into. */
  async function bytesOnDisks(): Promise<number> {
    const disks = (await store.admin.status()).nodes.flatMap((node) => node.disks)
    return disks.reduce((sum, { storedBytes }) => sum + storedBytes, 0)
  }

  function untilDisksHold(bytes: number): Promise<unknown> {
    const check = async () => expect(await bytesOnDisks()).to.be.closeTo(bytes, bytes / 200)
    return until(`the disks hold ${bytes} bytes`, check, 60_000)
  }

  async function expectIntact(): Promise<void> {
    for (const { Key, body } of uploads) {
      const { Body } = await s3.send(new GetObjectCommand({ Bucket, Key }))
      expect(sha256(await Body!.transformToByteArray()), Key).to.equal(sha256(body))
    }
  }

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-erasure-'))
    up = await startUp(dir, ['--meta', '1', '--storage', '6', '--zones', '3'])
    const file = readClusterFile(dir)!
    store = await connect({ meta: file.meta.map(({ address }) => address) })
    s3 = s3Client(file.s3!.endpoint, file.s3!)
    await holdfast('mb photos')
    await holdfast('put - photos/small', small)
    for (const upload of uploads) await uploadParts(s3, upload)
    await untilDisksHold(3 * largeBytes)
  })

  after(async () => {
    s3?.destroy()
    await store?.close()
    await stopUp(up)
    rmSync(dir, { recursive: true, force: true })
  })

  it('leaves young objects pending', async () => {
    expect(await holdfast('erasure set photos 2+2 --after 1h')).to.include('2 spare nodes to rebuild on.')
    await until('the leader has counted', async () => (await store.erasure.status()).isComplete)
    expect(await store.erasure.status()).to.include({ codedBytes: 0, pendingBytes: largeBytes, youngBytes: largeBytes })
  })

  it('halves the disk space of uploads with parts of 5 and 8 MiB, and reports the true saving', async () => {
    expect(await holdfast('erasure set photos 4+2 --after 0s')).to.include('any 2 nodes, or of one zone.')
    await until('all is converted', async () => {
      const { codedBytes, pendingBytes, isComplete } = await store.erasure.status()
      return codedBytes === largeBytes && pendingBytes === 0 && isComplete
    })
    const status = JSON.parse(await holdfast('erasure status --json')) as ErasureStatus
    expect(status.savedBytes).to.be.within(1.49 * largeBytes, 1.5 * largeBytes)
    expect(status.skipped).to.have.length(1)
    expect(status.skipped[0]).to.include({ reason: 'too-small', objects: 1, bytes: small.length })
    await untilDisksHold(3 * largeBytes - status.savedBytes)
    expect(await holdfast('erasure status photos')).to.match(
      /^photos +4\+2 +0s +52 MiB +0 B +78 MiB +0 B +22 B +coded at once$/m,
    )
    expect(await holdfast('status')).to.match(/^healthy[^]*^erasure +52 MiB coded, 78 MiB of disk space saved$/m)
    await expectIntact()
  })

  it('exports the saving as metrics', async () => {
    const { savedBytes } = await store.erasure.status()
    const httpPort = Number(readClusterFile(dir)!.meta[0]!.address.split(':')[1]) + 1000
    const metrics = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
    expect(metrics.split('\n')).to.include.members([
      `holdfast_erasure_coded_bytes ${largeBytes}`,
      `holdfast_erasure_saved_bytes ${savedBytes}`,
    ])
  })

  requires(aBrowser).it('shows the saving in the console', async () => {
    const server = await serveConsole(store, { host: '127.0.0.1', ports: [0] })
    const { browser, page, trouble } = await openBrowser()
    try {
      await page.goto(server.url)
      await page.getByText('erasure coding saves 78 MiB').waitFor()
      await checkPage(page, 'Healthy')
      for (const name of ['Objects', Bucket]) await page.getByRole('link', { name, exact: true }).click()
      await page.locator('dt:text-is("Disk space saved") + dd:text-is("78 MiB")').waitFor()
      await page.getByText('22 B in 1 object stays replicated').waitFor()
      await checkPage(page, 'Erasure coding')
      expect(trouble).to.deep.equal([])
    } finally {
      await browser.close()
      await server.close()
    }
  })

  it('returns to replicas', async () => {
    expect(await holdfast('erasure off photos')).to.include(
      '52 MiB of data returns to replicas in the background, which needs 78 MiB more disk space',
    )
    await until('no stripe is left', async () => (await store.erasure.status()).buckets.length === 0)
    expect((await store.admin.status()).erasure).to.equal(null)
    await expectIntact()
  })
})
