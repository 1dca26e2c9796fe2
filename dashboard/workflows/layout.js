// Places the steps of a workflow in rows from top to bottom, and routes the arrows between them. It has no DOM. Lengths are in rem.
//
// Steps with the same dependencies and the same dependents share a frame, in which they wrap. So a fan of 200 steps fits a phone.
// An arrow that passes a row gets a lane in it, and never runs behind a step. The arrows from one frame share their lane.

export const STEP_HEIGHT = 4;
const GAP = 0.5;
const FRAME_PADDING = 0.375;
const ROW_GAP = 2;
const MARGIN = 0.5;
const ARROWHEAD = "m-.25 -.35l.25 .35l.25 -.35";
/** Steps keep their places, and lanes give way. */
const LANE_WEIGHT = 0.001;

/** The frames, each with its steps' ids, its `sources` and its `row`. */
function framesOf(steps) {
  const dependents = new Map(steps.map(({ id }) => [id, []]));
  const sourcesOf = (step) => [...new Set(step.depends_on ?? [])].filter((id) => dependents.has(id)).sort();
  for (const step of steps) for (const id of sourcesOf(step)) dependents.get(id).push(step.id);
  const groups = Map.groupBy(steps, (step) => `${sourcesOf(step)} ${dependents.get(step.id)}`);
  const frames = [...groups.values()].map((members) => ({ ids: members.map(({ id }) => id), after: sourcesOf(members[0]) }));
  const frameOf = new Map(frames.flatMap((frame) => frame.ids.map((id) => [id, frame])));
  for (const frame of frames) frame.sources = [...new Set(frame.after.map((id) => frameOf.get(id)))];
  const rowOf = (frame) => {
    frame.row ??= Math.max(-1, ...frame.sources.map(rowOf)) + 1;
    return frame.row;
  };
  for (const frame of frames) {
    rowOf(frame);
    for (const source of frame.sources) source.lastRow = Math.max(source.lastRow ?? 0, frame.row);
  }
  return frames;
}

function measure(frame, stepWidth, room) {
  const count = frame.ids.length;
  const padding = count > 1 ? FRAME_PADDING : 0;
  const columns = Math.max(1, Math.min(count, Math.floor((room - 2 * padding + GAP) / (stepWidth + GAP))));
  const span = (cells, size) => cells * (size + GAP) - GAP + 2 * padding;
  Object.assign(frame, { padding, columns, width: span(columns, stepWidth), height: span(Math.ceil(count / columns), STEP_HEIGHT) });
}

/** Gives each item of a row the centre `x` that is nearest to `wanted` without an overlap. Neighbours that collide move as a block. */
function spread(items) {
  const blocks = [];
  let offset = 0;
  for (const item of items.toSorted((a, b) => a.wanted - b.wanted)) {
    item.offset = offset + item.width / 2;
    offset += item.width + GAP;
    let block = { items: [item], weight: item.weight, shift: item.wanted - item.offset };
    while (blocks.length && blocks.at(-1).shift > block.shift) {
      const left = blocks.pop();
      const weight = left.weight + block.weight;
      block = { items: [...left.items, ...block.items], weight, shift: (left.shift * left.weight + block.shift * block.weight) / weight };
    }
    blocks.push(block);
  }
  for (const block of blocks) for (const item of block.items) item.x = block.shift + item.offset;
}

const mean = (numbers) => numbers.reduce((sum, value) => sum + value, 0) / (numbers.length || 1);

/** Places one row at `top`, and extends the arrows of earlier frames to it. Returns its frames and lanes. */
function placeRow(frames, passing, top) {
  for (const frame of frames) {
    const above = frame.sources.filter(({ row }) => row === frame.row - 1);
    Object.assign(frame, { weight: 1, wanted: mean(above.map(({ x }) => x)), y: top });
  }
  const lanes = passing.map((source) => ({ source, width: 0, weight: LANE_WEIGHT, wanted: source.end.x }));
  spread([...frames, ...lanes]);
  const bend = top - ROW_GAP / 2;
  const curve = ({ end }, x) => `M${end.x} ${end.y}V${top - ROW_GAP}C${end.x} ${bend} ${x} ${bend - GAP} ${x} ${top - GAP}V${top}`;
  for (const frame of frames) {
    for (const source of frame.sources) source.path += curve(source, frame.x) + ARROWHEAD;
    Object.assign(frame, { path: "", end: { x: frame.x, y: top + frame.height } });
  }
  for (const { source, x } of lanes) {
    source.path += curve(source, x);
    source.end = { x, y: top };
  }
  return [...frames, ...lanes];
}

/**
 * @param {{id: string, depends_on?: string[]}[]} steps without a cycle, which the server ensures
 * @param {number} stepWidth
 * @param {number} room the width at which frames wrap
 * @returns the bounds; the frames, each with the SVG `path` of the arrows that leave it; and each step's corner, in reading order
 */
export function layOut(steps, stepWidth, room) {
  const frames = framesOf(steps);
  const rows = Map.groupBy(frames, ({ row }) => row);
  let [left, right, top] = [0, 0, MARGIN];
  for (let row = 0; row < rows.size; row++) {
    const members = rows.get(row);
    for (const frame of members) measure(frame, stepWidth, (room - 2 * MARGIN + GAP) / members.length - GAP);
    const passing = frames.filter((frame) => frame.row < row && frame.lastRow > row);
    for (const { x, width } of placeRow(members, passing, top)) {
      left = Math.min(left, x - width / 2 - MARGIN);
      right = Math.max(right, x + width / 2 + MARGIN);
    }
    top += Math.max(...members.map(({ height }) => height)) + ROW_GAP;
  }
  frames.sort((a, b) => a.row - b.row || a.x - b.x);
  const places = frames.flatMap(({ ids, after, x, y, width, padding, columns }) =>
    ids.map((id, number) => ({
      id,
      after,
      x: x - width / 2 + padding + (number % columns) * (stepWidth + GAP) - left,
      y: y + padding + Math.floor(number / columns) * (STEP_HEIGHT + GAP),
    })),
  );
  return { left, width: right - left, height: Math.max(0, top - ROW_GAP + MARGIN), frames, places };
}
