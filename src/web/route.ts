/**
 * Keeps the current view in the URL fragment, so that links, reloads and the back button work. Segments are URL-encoded
 * and separated by "/", so any object name fits.
 */

import { useEffect, useState } from 'preact/hooks'

export type Route = readonly string[]

function current(): Route {
  try {
    return location.hash.replace(/^#\/?/, '').split('/').map(decodeURIComponent)
  } catch {
    return ['']
  }
}

/** `['objects', 'photos', 'a/b']` as `#/objects/photos/a%2Fb`. */
export function linkTo(...route: readonly (string | number)[]): string {
  return `#/${route.map((part) => encodeURIComponent(part)).join('/')}`
}

export function useRoute(): Route {
  const [route, setRoute] = useState(current)
  useEffect(() => {
    const changed = (): void => setRoute(current())
    addEventListener('hashchange', changed)
    return () => removeEventListener('hashchange', changed)
  }, [])
  return route
}
