/** Shows a new key once, with all that an S3 client needs beside it. */

import type { VNode } from 'preact'
import type { CreatedKey } from '../../console/protocol.ts'
import { postJson } from '../api.ts'
import { ErrorNote } from '../labels.tsx'
import type { Step, Values } from '../manage/forms.tsx'
import { Warnings } from '../manage/policies.tsx'
import { Copyable, CopyButton } from './copy.tsx'

/** A browser may ask where to save before it reads the file. */
const savingMs = 60_000

function save(name: string, content: BlobPart): void {
  const href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }))
  Object.assign(document.createElement('a'), { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), savingMs)
}

function Folder({ name, zip }: NonNullable<CreatedKey['client']>['folder']): VNode {
  const download = (): void =>
    save(
      `${name}.zip`,
      Uint8Array.from(atob(zip), (char) => char.charCodeAt(0)),
    )
  return (
    <div class="field">
      <button type="button" class="main" onClick={download}>
        Download the folder for an application
      </button>
      <small>
        It holds all of the above, including the secret key. Unzip it on the application’s machine, and run{' '}
        <code>source {name}/env</code> in bash. S3 tools and SDKs then find the settings.
      </small>
    </div>
  )
}

function NewKey({ accessKeyId, secretAccessKey, warnings = [], client, clientError }: CreatedKey): VNode {
  const ca = client?.ca
  return (
    <>
      <p>Copy the secret key now. It is not shown again.</p>
      <dl class="secret">
        <Copyable name="Access key" what="the access key" text={accessKeyId} />
        <Copyable name="Secret key" what="the secret key" text={secretAccessKey} />
        {client !== undefined && (
          <>
            <Copyable name="Endpoint" what="the endpoint" text={client.endpoint} />
            <Copyable name="Region" what="the region" text={client.region} />
          </>
        )}
        {ca !== undefined && (
          <>
            <dt>CA certificate</dt>
            <dd class="copyable">
              <span>A client needs it to trust the endpoint.</span>
              <button type="button" aria-label="Download the CA" onClick={() => save('ca.pem', ca)}>
                Download
              </button>
              <CopyButton text={ca} what="the CA" />
            </dd>
          </>
        )}
      </dl>
      {client?.isBrowserHost === true && (
        <p class="note">
          The endpoint has the host of your address bar. If a client rejects its certificate, see{' '}
          <code>holdfast help public-url</code>.
        </p>
      )}
      {client !== undefined && <Folder {...client.folder} />}
      {clientError !== undefined && <ErrorNote error={`The key works, but the endpoint is unknown: ${clientError}`} />}
      <Warnings lines={warnings} />
    </>
  )
}

/** The secret lives in the dialog's state, and is gone when the dialog closes. */
export async function createKey(path: string, values: Values): Promise<Step> {
  return { children: <NewKey {...(await postJson<CreatedKey>(path, values))} /> }
}
