/** The preview of an object: a raster image, or text. Markup such as HTML and SVG is shown as its source. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showBytes, showName } from '../../cli/format.ts'
import type { Preview } from '../../console/objects/protocol.ts'
import { useQuery, withQuery } from '../api.ts'
import { Panel, Pending } from '../labels.tsx'

interface PreviewProps {
  readonly bucket: string
  readonly name: string
  /** Gives new content a new address, because a page keeps the images that it has shown. */
  readonly etag: string
}

export function PreviewPanel({ bucket, name, etag }: PreviewProps): VNode {
  const query = { bucket, key: name, etag }
  const { value, error } = useQuery<Preview>(withQuery('/api/preview', query))
  const [isBroken, setBroken] = useState(false)
  const note = value?.kind === 'text' && value.isPartial ? `The first ${showBytes(value.shownBytes)}` : undefined
  return (
    <Panel title="Preview" note={note} wide>
      <Pending value={value} error={error} />
      {value?.kind === 'none' && <p class="note">{value.reason}</p>}
      {value?.kind === 'text' && (
        <pre class="document" tabIndex={0}>
          {value.text}
        </pre>
      )}
      {value?.kind === 'image' && !isBroken && (
        <img
          class="picture"
          alt={showName(name)}
          src={withQuery('/api/preview/image', query)}
          onError={() => setBroken(true)}
        />
      )}
      {isBroken && <p class="note">The image cannot be shown.</p>}
    </Panel>
  )
}
