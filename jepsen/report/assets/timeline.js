// Draws the timeline with D3 from the JSON of timeline_data.cc: the lanes of the members, the faults
// and the outages, and the charts of rate and latency, all on one axis. Times are in milliseconds.
// Strings from the data become only text nodes, never HTML.
;(() => {
  'use strict';
  const root = d3.select('.timeline');
  const data = JSON.parse(root.select('script').text());
  const kinds = [...new Set(data.faults.map(({ kind }) => kind))].sort();
  // The clients stop writing before the end, which must not look like an outage.
  const finalReads = data.end - data.stopped > 1 ? [{ begin: data.stopped, end: data.end }] : [];

  const SPAN_MS_MIN = 200;
  const CHARACTER_PX = 6.4;
  const INTERVAL_PX_MIN = 4;
  const BESIDE_LABELS_MAX = 30;
  const CHART_PX = 120;
  const STATES = ['leader', 'follower', 'no leader', 'no reply', 'frozen', 'down'];
  const RATES = [['writes', 'writes', 'series-0'], ['reads', 'reads', 'series-1'], ['errors', 'failed or unknown', 'bad']];
  const LATENCIES = [['median_us', 'median', 'series-3'], ['slowest_us', 'slowest', 'series-2']];

  const x = d3.scale.linear().domain([0, data.end]).clamp(true);
  const round = (value) => Number(value.toPrecision(3)).toLocaleString('en');
  const formatTime = (ms) => `${Math.round(ms) / 1000} s`;
  const formatLatency = (us) => (us < 1e6 ? `${round(us / 1e3)} ms` : `${round(us / 1e6)} s`);
  const classOf = (state) => state.replace(' ', '-');
  const isVisible = ({ begin, end }) => end >= x.domain()[0] && begin <= x.domain()[1];
  const widthOf = ({ begin, end }) => x(end) - x(begin);
  const describe = ({ state, term }) => (term ? `${state}, term ${term}` : state);

  const toolbar = root.append('div').attr('class', 'split');
  const range = toolbar.append('small').attr('role', 'status');
  const lanes = root.append('div').attr('class', 'lanes').style('position', 'relative');
  const parts = lanes.append('div');
  const cursor = lanes.append('div').attr('class', 'cursor').property('hidden', true);
  const tooltip = root.append('div').attr('class', 'tooltip').property('hidden', true);
  let load; // the series whose intervals fit the zoom

  // ---- drawing ----

  const timeAxis = () => d3.svg.axis().scale(x).ticks(Math.max(2, (x.range()[1] - x.range()[0]) / 90)).tickFormat(formatTime);
  const addSvg = (height) => parts.append('svg').attr({ width: '100%', height });

  function drawTimeAxis() {
    addSvg(20).attr('class', 'time-axis').append('g').call(timeAxis().tickSize(4));
  }

  // Adds a heading with its key, and an area with the grid, the outages and the anomalies.
  function addPart(title, key, height) {
    const heading = parts.append('div').attr('class', 'key');
    heading.append('strong').text(title);
    for (const [label, tone] of key) {
      const entry = heading.append('span').attr('class', tone);
      if (tone) entry.append('i');
      entry.node().append(label);
    }
    const svg = addSvg(height).attr({ role: 'img', 'aria-label': title });
    svg.append('g').call(timeAxis().tickSize(height).tickFormat(''));
    svg.append('g').selectAll('rect').data(data.outages.filter(isVisible)).enter().append('rect')
      .attr({ class: 'shade', x: ({ begin }) => x(begin), width: widthOf, height });
    for (const { time } of visibleAnomalies()) svg.append('line').attr({ class: 'mark', x1: x(time), x2: x(time), y2: height });
    return svg;
  }

  const visibleAnomalies = () => data.anomalies.filter(({ time }) => isVisible({ begin: time, end: time }));

  // Each span shows the first of its `labels` that fits into it, or else into the gap behind it.
  function drawSpans(lane, spans, { y, height, tone, labels = () => [] }) {
    spans.filter(isVisible).forEach((span, at, visible) => {
      const group = lane.append('g').attr('class', `span ${tone(span)}`);
      const [left, width] = [x(span.begin), widthOf(span)];
      // A span of less than a pixel stays visible, but pale, so that a long run does not look worse than it was.
      group.append('rect').attr({ x: left, y, height, opacity: Math.min(1, 0.3 + width) })
        .attr(width > 6 ? { width: width - 1, rx: 2 } : { width: Math.max(1, width) });
      const fit = (room) => labels(span).find((text) => text && text.length * CHARACTER_PX + 8 < room);
      const inside = fit(width);
      const label = inside ?? fit(x(visible[at + 1]?.begin ?? data.end) - left - width - 8);
      if (!label || (!inside && visible.length > BESIDE_LABELS_MAX)) return;
      group.append('text').classed('beside', !inside).text(label)
        .attr({ x: left + 4 + (inside ? 0 : width), y: y + height / 2, dy: '0.35em' });
    });
  }

  function addLane(svg, name, y, height) {
    const lane = svg.append('g').attr('class', 'lane');
    const fitting = Math.floor((x.range()[0] - 8) / CHARACTER_PX);
    lane.append('text').attr({ class: 'name', x: x.range()[0] - 8, y: y + height / 2, dy: '0.35em' })
      .text(name.length > fitting ? `…${name.slice(1 - fitting)}` : name);
    return lane;
  }

  function drawMembers() {
    const explain = (state) => (state === 'no reply' ? 'no reply (starting, busy, or cut off from the clients)' : state);
    const key = [...STATES.map((state) => [explain(state), classOf(state)]), ['cut off from the majority', 'cut'], ['a number is the term', null]];
    const svg = addPart('Members', key, data.members.length * 30);
    data.members.forEach(({ name, phases }, at) => {
      const y = at * 30 + 2;
      const lane = addLane(svg, name, y, 21);
      const labels = (phase) => [describe(phase), String(phase.term || phase.state)];
      drawSpans(lane, phases, { y, height: 21, tone: ({ state }) => classOf(state), labels });
      drawSpans(lane, phases.filter(({ cut }) => cut), { y: y + 22, height: 4, tone: () => 'cut' });
    });
  }

  function drawFaults() {
    const faults = data.faults.filter(isVisible);
    const shown = kinds.filter((kind) => faults.some((fault) => fault.kind === kind));
    const svg = addPart('Faults', shown.length > 0 ? [] : [['none in this time', null]], shown.length * 18);
    shown.forEach((kind, at) => {
      // Steps of the golden angle keep the colours of neighbours apart.
      const lane = addLane(svg, kind, at * 18 + 1, 15).style('--hue', (kinds.indexOf(kind) * 137.5) % 360);
      const spans = faults.filter((fault) => fault.kind === kind);
      drawSpans(lane, spans, { y: at * 18 + 1, height: 15, tone: () => 'fault', labels: ({ detail }) => [detail] });
    });
  }

  function drawOutages() {
    const svg = addPart('Clients', [['outages also shade the other lanes and the charts', null]], data.anomalies.length > 0 ? 42 : 22);
    const lane = addLane(svg, 'outages', 2, 18);
    drawSpans(lane, data.outages, { y: 2, height: 18, tone: () => 'outage', labels: ({ length }) => [length] });
    drawSpans(lane, finalReads, { y: 2, height: 18, tone: () => 'final', labels: () => ['final reads', 'end'] });
    if (data.anomalies.length === 0) return;
    addLane(svg, 'anomalies', 22, 18).selectAll('path').data(visibleAnomalies()).enter().append('path')
      .attr({ class: 'mark', d: ({ time }) => `M${x(time)} 25l6 6-6 6-6-6z` });
  }

  // Returns null for the latency of an interval without replies. The last interval is shorter than the others.
  function valueOf(field, at) {
    if (field.endsWith('_us')) return load[field][at] || null;
    return (load[field][at] * 1000) / Math.min(load.step, Math.max(load.step / 4, data.end - at * load.step));
  }

  function drawChart(title, lines, makeAxis) {
    const [first, last] = x.domain().map((time) => Math.min(load.writes.length - 1, Math.floor(time / load.step)));
    const intervals = d3.range(first, last + 1);
    const values = lines.flatMap(([field]) => intervals.map((at) => valueOf(field, at))).filter((value) => value !== null);
    const axis = makeAxis(values).orient('left').tickSize(x.range()[0] - x.range()[1]).tickPadding(8);
    const y = axis.scale().range([CHART_PX - 10, 10]);
    const svg = addPart(title, lines.map(([, label, tone]) => [label, tone]), CHART_PX);
    svg.append('g').attr({ class: 'value-axis', transform: `translate(${x.range()[0]})` }).call(axis);
    for (const [field, , tone] of lines) {
      // Each interval is a step, so that a short outage has edges and a single value is visible.
      const points = intervals.flatMap((at) => [at, at + 1].map((edge) => [edge * load.step, valueOf(field, at)]));
      const line = d3.svg.line().defined(([, value]) => value !== null).x(([time]) => x(time)).y(([, value]) => y(value));
      svg.append('path').attr({ class: `line ${tone}`, d: line(points) });
    }
  }

  const rateAxis = (values) => d3.svg.axis().scale(d3.scale.linear().domain([0, d3.max(values) || 1]).nice(3)).ticks(3).tickFormat(round);

  function latencyAxis(values) {
    const low = Math.floor(Math.log10(d3.min(values) ?? 1000));
    const powers = d3.range(low, Math.max(low + 1, Math.ceil(Math.log10(d3.max(values) ?? 1000))) + 1).map((power) => 10 ** power);
    return d3.svg.axis().scale(d3.scale.log().domain(d3.extent(powers))).tickValues(powers).tickFormat(formatLatency);
  }

  function draw() {
    const width = lanes.node().clientWidth;
    const longest = d3.max([...kinds, ...data.members.map(({ name }) => name), 'anomalies'], (name) => name.length);
    x.range([Math.min(width * 0.37, longest * CHARACTER_PX + 10), width - 24]);
    const [begin, end] = x.domain();
    const pixelsPerMs = (x.range()[1] - x.range()[0]) / (end - begin);
    load = data.load.find(({ step }) => step * pixelsPerMs >= INTERVAL_PX_MIN) ?? data.load.at(-1);
    range.text(`From ${formatTime(begin)} to ${formatTime(end)}; the charts have steps of ${formatLatency(load.step * 1000)}.`);
    // Without its height the page would scroll while it is empty.
    parts.style('min-height', `${parts.node().clientHeight}px`).text('');
    drawTimeAxis();
    if (data.members.length > 0) drawMembers();
    if (kinds.length > 0) drawFaults();
    drawOutages();
    drawChart('Calls per second', RATES, rateAxis);
    drawChart('Latency of acknowledged calls', LATENCIES, latencyAxis);
    drawTimeAxis();
    parts.style('min-height', null);
  }

  // ---- zoom and details ----

  function zoom(middle, wantedSpan) {
    const span = Math.min(data.end, Math.max(SPAN_MS_MIN, wantedSpan));
    const begin = Math.max(0, Math.min(data.end - span, middle - span / 2));
    x.domain([begin, begin + span]);
    draw();
  }

  function detailsAt(time) {
    const isNow = ({ begin, end }) => begin <= time && time < end;
    const at = Math.min(load.writes.length - 1, Math.floor(time / load.step));
    return [
      ['time', formatTime(time)],
      ...data.members.flatMap(({ name, phases }) =>
        phases.filter(isNow).map((phase) => [name, describe(phase) + (phase.cut ? ', cut off' : '')])),
      ...data.faults.filter(isNow).map(({ kind, detail }) => [kind, detail || 'active']),
      ...data.outages.filter(isNow).map(({ length }) => ['outage', length]),
      ...finalReads.filter(isNow).map(() => ['clients', 'read the final state']),
      ...visibleAnomalies().filter((anomaly) => Math.abs(x(anomaly.time) - x(time)) < 7).map(({ name }) => ['anomaly', name]),
      ...RATES.map(([field, label]) => [label, `${round(valueOf(field, at))} per second`]),
      ...LATENCIES.filter(([field]) => valueOf(field, at)).map(([field, label]) => [label, formatLatency(valueOf(field, at))]),
    ];
  }

  const timeOf = (event) => x.invert(event.clientX - lanes.node().getBoundingClientRect().left);
  let dragBegin = null;

  function showDetails(event) {
    const time = timeOf(event);
    const [left, right] = d3.extent([time, dragBegin ?? time], x);
    cursor.property('hidden', false).style({ left: `${left}px`, width: `${right - left}px` });
    const rows = tooltip.property('hidden', false).text('').selectAll('div').data(detailsAt(time)).enter().append('div');
    rows.append('span').text(([name]) => name);
    rows.append('strong').text(([, value]) => value);
    const { offsetWidth, offsetHeight } = tooltip.node();
    const beside = event.clientX > innerWidth / 2 ? event.clientX - offsetWidth - 16 : event.clientX + 16;
    tooltip.style('left', `${Math.max(8, Math.min(beside, innerWidth - offsetWidth - 8))}px`);
    tooltip.style('top', `${Math.max(8, Math.min(event.clientY + 16, innerHeight - offsetHeight - 8))}px`);
  }

  function hideDetails() {
    dragBegin = null;
    for (const element of [cursor, tooltip]) element.property('hidden', true);
  }

  Object.assign(lanes.node(), {
    onpointermove: showDetails,
    onpointercancel: hideDetails,
    // After a tap, the details stay until the page scrolls.
    onpointerleave: (event) => event.pointerType === 'touch' || hideDetails(),
    onpointerdown(event) {
      if (event.button !== 0) return;
      this.setPointerCapture(event.pointerId);
      dragBegin = timeOf(event);
      showDetails(event);
    },
    onpointerup(event) {
      const [begin, end] = d3.extent([timeOf(event), dragBegin ?? timeOf(event)]);
      dragBegin = null;
      if (x(end) - x(begin) < 6) return;
      hideDetails();
      zoom((begin + end) / 2, end - begin);
    },
  });

  // Each button moves the view by a share of its span, and multiplies the span.
  const buttons = toolbar.append('div').attr('class', 'actions');
  const MOVES = [['←', 'Earlier', -0.5, 1], ['→', 'Later', 0.5, 1], ['+', 'Zoom in', 0, 0.5], ['−', 'Zoom out', 0, 2],
    ['Whole run', 'Whole run', 0, Infinity]];
  for (const [text, label, shift, factor] of MOVES) {
    buttons.append('button').text(text).attr({ 'aria-label': label, title: label }).on('click', () => {
      const [begin, end] = x.domain();
      zoom((begin + end) / 2 + shift * (end - begin), factor * (end - begin));
    });
  }
  d3.selectAll('a[data-begin]').on('click', function showInTimeline() {
    const [begin, end] = [Number(this.dataset.begin), Number(this.dataset.end)];
    zoom((begin + end) / 2, 2 * (end - begin) + 1000);
  });
  addEventListener('scroll', hideDetails);
  addEventListener('resize', draw);
  draw();
})();
