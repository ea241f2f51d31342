/** Geometry of the map, in pixels. */

export interface Point {
  readonly x: number
  readonly y: number
}

export interface Size {
  readonly width: number
  readonly height: number
}

/** Its point is its centre. */
export type Box = Point & Size

const GOLDEN_ANGLE = 2.39996

/** Moves each point that is closer than `distance` to an earlier one outwards, along a spiral, until it is not. */
export function spread(points: readonly Point[], distance: number): Point[] {
  const placed: Point[] = []
  for (const point of points) {
    let at = point
    const isFree = (): boolean => placed.every(({ x, y }) => Math.hypot(x - at.x, y - at.y) >= distance)
    for (let step = 0; !isFree(); step += 1) {
      const radius = (distance / 4) * Math.sqrt(step)
      at = { x: point.x + radius * Math.cos(step * GOLDEN_ANGLE), y: point.y + radius * Math.sin(step * GOLDEN_ANGLE) }
    }
    placed.push(at)
  }
  return placed
}

export function overlap(a: Box, b: Box): number {
  const shared = (p: number, lengthP: number, q: number, lengthQ: number): number =>
    Math.max(0, Math.min(p + lengthP / 2, q + lengthQ / 2) - Math.max(p - lengthP / 2, q - lengthQ / 2))
  return shared(a.x, a.width, b.x, b.width) * shared(a.y, a.height, b.y, b.height)
}

/** Below is best, because lines leave a marker upwards. */
const SIDES = [
  [0, 1],
  [-1, 0],
  [1, 0],
  [0, -1],
  [-1, 1],
  [1, 1],
  [-1, -1],
  [1, -1],
] as const

/** A place for the label of each site: inside the map, where it covers least of the sites' markers and of earlier labels. */
export function placeLabels(markers: readonly (Box & { readonly label: Size })[], map: Size): Box[] {
  const taken: Box[] = [...markers]
  const within = (at: number, length: number, all: number): number =>
    Math.max(length / 2, Math.min(all - length / 2, at))
  const covered = (box: Box): number => Math.round(taken.reduce((sum, other) => sum + overlap(box, other), 0))
  for (const { x, y, width, height, label } of markers) {
    const places = SIDES.map(([dx, dy]) => ({
      ...label,
      x: within(x + (dx * (width + label.width)) / 2, label.width, map.width),
      y: within(y + (dy * (height + label.height)) / 2, label.height, map.height),
    }))
    taken.push(places.reduce((best, each) => (covered(each) < covered(best) ? each : best)))
  }
  return taken.slice(markers.length)
}

export interface Arc {
  /** For SVG. */
  readonly path: string
  readonly middle: Point
  /** Between the start and the middle. */
  readonly early: Point
  /** The direction in the middle, degrees. */
  readonly angle: number
}

/** How far a curve leaves the straight line, and how far its middle stays from other markers, as shares of its length. */
const [BOW, CLEARANCE] = [0.14, 0.2]

/** A curve that bows upwards, or downwards if a marker is in the way. Both directions give the same curve. */
export function arc(from: Point, to: Point, markers: readonly Point[]): Arc {
  const room = ({ middle }: Arc): number =>
    Math.min(...markers.map(({ x, y }) => Math.hypot(x - middle.x, y - middle.y)))
  const [up, down] = [bowed(from, to, BOW), bowed(from, to, -BOW / 2)]
  return room(up) < CLEARANCE * Math.hypot(to.x - from.x, to.y - from.y) && room(down) > room(up) ? down : up
}

function bowed(from: Point, to: Point, bow: number): Arc {
  const [dx, dy] = [to.x - from.x, to.y - from.y]
  const side = (Math.sign(dx) || Math.sign(dy)) * bow
  const at = (share: number): Point => ({
    x: from.x + dx / 2 + dy * side * share,
    y: from.y + dy / 2 - dx * side * share,
  })
  const control = at(2)
  return {
    path: `M${from.x},${from.y}Q${control.x},${control.y} ${to.x},${to.y}`,
    middle: at(1),
    // A quarter of the way, where the curve has three quarters of its bow.
    early: { x: at(0.75).x - dx / 4, y: at(0.75).y - dy / 4 },
    angle: (Math.atan2(dy, dx) * 180) / Math.PI,
  }
}
