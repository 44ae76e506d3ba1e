/** The links to the views. A phone shows the first few, and the others behind a button. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { linkTo } from './route.ts'

/** With the button, they fill one row of a phone. */
const firstViews = 4

interface NavigationProps {
  readonly views: readonly { readonly name: string; readonly at: string }[]
  readonly current: string
}

export function Navigation({ views, current }: NavigationProps): VNode {
  const [isOpen, setOpen] = useState(false)
  useEffect(() => setOpen(false), [current])
  const shown = views.length > firstViews + 1 ? firstViews : views.length
  const [first, others] = [views.slice(0, shown), views.slice(shown)]
  const link = ({ name, at }: NavigationProps['views'][number]): VNode => (
    <a key={at} href={linkTo(at)} aria-current={current === at ? 'page' : undefined}>
      {name}
    </a>
  )
  return (
    <nav aria-label="Views">
      {first.map(link)}
      {others.length > 0 && (
        <>
          <button
            type="button"
            class={others.some(({ at }) => at === current) ? 'current' : undefined}
            aria-expanded={isOpen}
            onClick={() => setOpen(!isOpen)}
          >
            More
          </button>
          <div class={isOpen ? 'others open' : 'others'}>{others.map(link)}</div>
        </>
      )}
    </nav>
  )
}
