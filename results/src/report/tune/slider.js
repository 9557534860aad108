// Moves the target, and shows the setting that would meet it. All values are precomputed.
'use strict';
(() => {
  const slider = document.getElementById('target');
  const said = document.getElementById('choice');
  if (!slider) return;
  const picture = document.querySelector('svg.plot');
  const mark = document.createElementNS(picture.namespaceURI, 'circle');
  for (const [name, value] of Object.entries({ class: 's-ink', r: 6, fill: 'none', 'stroke-width': 2 })) {
    mark.setAttribute(name, value);
  }
  picture.append(mark);
  const choices = JSON.parse(slider.dataset.choices);
  const show = () => {
    const one = choices[slider.value];
    const text = `${one.target}: ${one.setting}, ${one.rate} checkpoints per hour`;
    said.textContent = text;
    slider.setAttribute('aria-valuetext', text);
    mark.setAttribute('cx', one.x);
    mark.setAttribute('cy', one.y);
  };
  slider.closest('[hidden]').hidden = false;
  slider.addEventListener('input', show);
  show();
})();
